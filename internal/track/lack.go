package track

import (
	"cmp"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/vrrp"
)

// A router whose host lacks something becomes a last resort, whatever its configured priority is. A node decides this
// only from what it knows about its own host, and the election does the rest:
//
//   - A node that lacks nothing takes over, even without preemption.
//   - Nodes that lack something have equal priorities, so the master stays. If they lack different things, the
//     role would otherwise move back and forth.
//   - A single node stays master, and serves what it can.
//
// Messages between nodes also report what a host lacks, but never lower a priority, because any host can forge them.

// flapTime limits flapping. If a Lack returns within flapTime, it keeps counting until it has been gone for flapTime.
// So the role does not follow an interface that appears and disappears again and again.
const flapTime = time.Minute

// Lack is a prerequisite of a virtual router that is missing on a host, such as an interface or a kernel module. The
// zero value means that nothing is missing.
type Lack struct {
	What string `json:"what"` // as in "eth1 does not exist"
	// Subject is the interface, address, service or part of the kernel that it concerns.
	Subject string `json:"subject,omitempty"`
	// Address is the first VIP that the host cannot hold because of this lack. It is zero if the lack concerns the
	// services.
	Address netip.Addr `json:"address,omitzero"`
	// Tried is true if the lack was found only by trying to serve. Then only another attempt can show that the lack has
	// ended.
	Tried bool `json:"tried,omitempty"`
	// Minor is true if most clients are served despite the lack. Such a lack affects only the priority.
	Minor bool `json:"minor,omitempty"`
	// DefaultRoute is the IP family whose default route has vanished, or zero for any other lack.
	DefaultRoute vrrp.Family `json:"default_route,omitempty"`
}

// Hindrance returns the lack as a hindrance, which is zero if nothing is lacking.
func (l Lack) Hindrance() hindrance.Hindrance {
	if l.What == "" {
		return hindrance.Hindrance{}
	}
	return hindrance.Of(hindrance.Host, l.Subject).Described(l.What)
}

// LackRecord tracks over time what a host lacks to serve a virtual router. The zero value is ready to use.
type LackRecord struct {
	Lack               // the current lack
	latest   string    // the last What that was not empty
	debounce Debounce  // its status is Down while a lack counts
	ended    time.Time // when the last lack stopped counting; zero if none has
}

// Patience is how long a lack has to last before it counts, and how long it then has to be gone before it stops.
type Patience struct{ Begin, End time.Duration }

// See records what a host lacks now.
func (r *LackRecord) See(now time.Time, found Lack, patience Patience) {
	before := r.debounce.Status()
	r.Lack = found
	r.latest = cmp.Or(found.What, r.latest)
	r.debounce.DownDelay = patience.Begin
	healthy := found.What == ""
	r.debounce.See(now, healthy)

	after := r.debounce.Status()
	ends := before == Down && after == Up
	begins := before != Down && after == Down
	flaps := !r.ended.IsZero() && now.Sub(r.ended) <= flapTime
	switch {
	case ends:
		r.ended = now
	case begins && flaps:
		r.debounce.UpDelay = flapTime
	case begins:
		r.debounce.UpDelay = patience.End
	}
}

// Counts reports whether a lack counts, which makes the router a last resort.
func (r *LackRecord) Counts() bool { return r.debounce.Status() == Down }

// Why describes the lack that makes the router a last resort. That lack might have just ended. The result is empty if
// the router is not a last resort.
func (r *LackRecord) Why() string {
	if !r.Counts() {
		return ""
	}
	return r.latest
}

// Deadline returns when the result of Counts will change if the host stays as it is. It returns false if no change is
// pending.
func (r *LackRecord) Deadline() (time.Time, bool) { return r.debounce.Deadline() }

// WithLack returns the priority of a router whose host lacks something.
func (p EffectivePriority) WithLack(what string) EffectivePriority {
	p.Faulty, p.MayServe = true, false
	if p.Eligible {
		p.Priority = LastResort
		p.LastResort = true
	}
	if p.Why != "" {
		what = p.Why + ", " + what
	}
	p.Why = what
	switch {
	case p.Eligible:
		p.Ineligible.Kind = hindrance.LastResort
	case !p.Ineligible.Is(hindrance.Tracker): // NotLeader or Starting would suggest that the node is healthy
		p.Ineligible = hindrance.Of(hindrance.Absent)
	}
	p.Ineligible.Detail = what
	return p
}
