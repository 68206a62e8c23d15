package applytest

import (
	"context"
	"maps"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/arp"
)

// QuickAgain is how long a Host waits before it repeats an announcement whose arp.Schedule has Quick rounds.
const QuickAgain = 20 * time.Millisecond

func (h *Host) Announce(targets map[arp.Target]arp.Schedule, again bool) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	for t := range targets {
		if _, begun := h.Announcing[t]; !begun || again {
			h.recordLocked("announce %s", t.Address)
			claim := arp.Claim{Address: t.Address, Announced: true}
			h.Segment.Announce(h, claim)
			if targets[t].Quick > 0 {
				time.AfterFunc(QuickAgain, func() { h.Segment.Announce(h, claim) })
			}
		}
	}
	h.Announcing = maps.Clone(targets)
}

func (h *Host) Announced(context.Context) (map[arp.Target]arp.TargetStatus, error) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	out := make(map[arp.Target]arp.TargetStatus)
	for t := range h.Announcing {
		out[t] = arp.TargetStatus{Target: t}
	}
	return out, nil
}

// Claims passes the other hosts' announcements on the Segment to sink, if held returns true for their address.
func (h *Host) Claims(ctx context.Context, ifname string, held func(netip.Addr) bool, sink func(arp.Claim)) error {
	h.Mu.Lock()
	h.HeardOn[ifname] = true
	h.Mu.Unlock()
	heard := h.Segment.listen(h)
	for {
		select {
		case <-ctx.Done():
			return nil
		case c := <-heard:
			if held(c.Address) {
				sink(c)
			}
		}
	}
}

// PauseEarly sets EarlyPaused.
func (h *Host) PauseEarly(paused bool) {
	h.Mu.Lock()
	defer h.Mu.Unlock()
	h.EarlyPaused = paused
}

// WatchFirewallAbsence calls absent unless FirewallStarted is closed already, and returns once it's closed or ctx is
// done.
func (h *Host) WatchFirewallAbsence(ctx context.Context, _ <-chan struct{}, absent func()) {
	select {
	case <-h.FirewallStarted:
		return
	default:
		absent()
	}
	select {
	case <-h.FirewallStarted:
	case <-ctx.Done():
	}
}

// Claimants returns a made-up MAC address for each of the addresses that another host on the Segment holds. It only
// finds hosts that have called Claims.
func (h *Host) Claimants(
	_ context.Context, ifname string, addresses []netip.Addr, _ time.Duration,
) (map[netip.Addr]string, error) {
	h.Mu.Lock()
	h.AskedOn[ifname] = true
	h.Mu.Unlock()
	time.Sleep(h.Segment.QueryTakes)
	claimants := make(map[netip.Addr]string)
	for other := range h.Segment.others(h) {
		all, _ := other.Addresses(context.Background())
		for _, p := range all {
			if slices.Contains(addresses, p.Prefix.Addr()) {
				claimants[p.Prefix.Addr()] = "02:00:00:00:00:99"
			}
		}
	}
	return claimants, nil
}

// Segment is a fake Ethernet segment that carries announcements between the Hosts that share it.
type Segment struct {
	// QueryTakes is how long Host.Claimants takes.
	QueryTakes time.Duration
	// Tap, if not nil, is called with every announcement, even a lost one. It must not call a Host's methods.
	Tap func(from *Host, c arp.Claim)
	// Loses, if it is not nil, reports whether an announcement is lost. It must not call methods of a Host.
	Loses func(from *Host) bool

	mu        sync.Mutex
	listeners map[*Host]chan arp.Claim
}

func (s *Segment) listen(h *Host) <-chan arp.Claim {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.listeners == nil {
		s.listeners = make(map[*Host]chan arp.Claim)
	}
	s.listeners[h] = make(chan arp.Claim, 16)
	return s.listeners[h]
}

// others returns the channels of all hosts that have called Claims, apart from except.
func (s *Segment) others(except *Host) map[*Host]chan arp.Claim {
	s.mu.Lock()
	defer s.mu.Unlock()
	others := maps.Clone(s.listeners)
	delete(others, except)
	return others
}

// Announce delivers an announcement to the other hosts on the segment, unless Loses drops it.
func (s *Segment) Announce(from *Host, c arp.Claim) {
	if s.Tap != nil {
		s.Tap(from, c)
	}
	if s.Loses != nil && s.Loses(from) {
		return
	}
	for _, heard := range s.others(from) {
		select {
		case heard <- c:
		default: // the buffer is full, as it is once a listener has stopped
		}
	}
}
