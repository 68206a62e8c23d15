package stories

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"slices"
	"sync/atomic"
	"time"

	"github.com/mdlayher/arp"
	"github.com/mdlayher/packet"

	"github.com/haldir-lb/haldir/internal/lab"
)

// ARPWatch sends ARP probes for an address from the router, and records all answers.
type ARPWatch struct {
	client *arp.Client
	own    net.HardwareAddr // the router's address, from which the probes come
	ended  chan struct{}    // closed when report and err are complete
	stop   context.CancelFunc
	probes atomic.Int64 // the number of probes so far; may be read while the watch runs
	report ARPReport
	err    error
}

// broadcast is the Ethernet broadcast address.
var broadcast = net.HardwareAddr{0xff, 0xff, 0xff, 0xff, 0xff, 0xff}

// ARPReport is the result of an ARPWatch.
type ARPReport struct {
	Probes     int
	Unanswered int
	// Owners are the hosts that answered, in the order of their first answers.
	Owners []ARPOwner
	// Conflicts are the probes that more than one host answered.
	Conflicts []ARPConflict
}

// ARPOwner is a host that claimed the address.
type ARPOwner struct {
	MAC        net.HardwareAddr
	Node       string // empty if the host is not in the lab
	Answers    int    // to probes
	Gratuitous int    // unsolicited announcements
	// LastAnswer and LastGratuitous are zero if there was none.
	LastAnswer, LastGratuitous time.Time
}

// ARPConflict is a probe with several answers.
type ARPConflict struct {
	At   time.Time
	MACs []net.HardwareAddr
}

// watchARP starts to send probes for an address at this interval. Answers count for the latest probe.
func watchARP(c *lab.Cluster, address netip.Addr, every time.Duration) (*ARPWatch, error) {
	w := &ARPWatch{ended: make(chan struct{})}
	router := c.Node(lab.Router)
	w.own = router.MAC
	err := router.Do(func() error {
		ifi, err := net.InterfaceByName(lab.Interface)
		if err != nil {
			return err
		}
		const protocolARP = 0x0806
		conn, err := packet.Listen(ifi, packet.Raw, protocolARP, nil)
		if err != nil {
			return err
		}
		w.client, err = arp.New(ifi, conn)
		return err
	})
	if err != nil {
		return nil, fmt.Errorf("listening for ARP on the router: %w", err)
	}
	ctx, stop := context.WithCancel(context.Background())
	w.stop = stop
	go func() {
		defer close(w.ended)
		w.err = w.watch(ctx, address, every)
		for i, o := range w.report.Owners {
			w.report.Owners[i].Node = nodeOf(c, o.MAC)
		}
	}()
	return w, nil
}

// Stop ends the watch and returns its result.
func (w *ARPWatch) Stop() (ARPReport, error) {
	w.stop()
	<-w.ended
	return w.report, errors.Join(w.err, w.client.Close())
}

func (w *ARPWatch) watch(ctx context.Context, address netip.Addr, every time.Duration) error {
	unknownMAC := make(net.HardwareAddr, 6)
	question, err := arp.NewPacket(arp.OperationRequest, w.own, netip.IPv4Unspecified(), unknownMAC, address)
	if err != nil {
		return fmt.Errorf("making a probe: %w", err)
	}
	for ctx.Err() == nil {
		at := time.Now()
		if err := w.client.WriteTo(question, broadcast); err != nil {
			return fmt.Errorf("probing for %s: %w", address, err)
		}
		probes := w.probes.Add(1)
		w.report.Probes = int(probes)
		answers, err := w.collect(address, at.Add(every))
		if err != nil {
			return err
		}
		switch len(answers) {
		case 0:
			w.report.Unanswered++
		case 1: // as it should be
		default:
			w.report.Conflicts = append(w.report.Conflicts, ARPConflict{At: at, MACs: answers})
		}
	}
	return nil
}

// collect reads until the deadline and returns the hosts that answered.
func (w *ARPWatch) collect(address netip.Addr, deadline time.Time) ([]net.HardwareAddr, error) {
	if err := w.client.SetReadDeadline(deadline); err != nil {
		return nil, err
	}
	var answers []net.HardwareAddr
	for {
		p, _, err := w.client.Read()
		if errors.Is(err, os.ErrDeadlineExceeded) {
			return answers, nil
		}
		if err != nil {
			return answers, fmt.Errorf("listening for ARP: %w", err)
		}
		asksForOther := p.Operation == arp.OperationRequest && p.TargetIP != address
		if p.SenderIP != address || asksForOther {
			continue // a request for another address is no announcement
		}
		isAnswer := p.Operation == arp.OperationReply && bytes.Equal(p.TargetHardwareAddr, w.own)
		w.recordClaim(p.SenderHardwareAddr, isAnswer)
		known := slices.ContainsFunc(answers, func(mac net.HardwareAddr) bool {
			return bytes.Equal(mac, p.SenderHardwareAddr)
		})
		if isAnswer && !known {
			answers = append(answers, slices.Clone(p.SenderHardwareAddr))
		}
	}
}

// recordClaim counts an answer or an announcement of a host.
func (w *ARPWatch) recordClaim(mac net.HardwareAddr, isAnswer bool) {
	now := time.Now()
	i := slices.IndexFunc(w.report.Owners, func(o ARPOwner) bool {
		return bytes.Equal(o.MAC, mac)
	})
	if i < 0 {
		i = len(w.report.Owners)
		w.report.Owners = append(w.report.Owners, ARPOwner{MAC: slices.Clone(mac)})
	}
	o := &w.report.Owners[i]
	if isAnswer {
		o.Answers++
		o.LastAnswer = now
	} else {
		o.Gratuitous++
		o.LastGratuitous = now
	}
}

// nodeOf returns the name of the node with this MAC, or "".
func nodeOf(c *lab.Cluster, mac net.HardwareAddr) string {
	for _, place := range c.Spec.Layout() {
		if bytes.Equal(c.Node(place.Name).MAC, mac) {
			return place.Name
		}
	}
	return ""
}
