package ipvsctl

import (
	"context"
	"fmt"
	"strings"
	"time"
)

// Timeouts holds the times after which idle connections are deleted, in whole seconds.
type Timeouts struct {
	TCP    time.Duration `json:"tcp,omitempty"`     // established
	TCPFin time.Duration `json:"tcp_fin,omitempty"` // after a FIN
	UDP    time.Duration `json:"udp,omitempty"`
}

// TimeoutHandle accesses the timeouts of one network namespace.
type TimeoutHandle interface {
	Timeouts(ctx context.Context) (Timeouts, error)
	// SetTimeouts sets the timeouts that are not zero.
	SetTimeouts(ctx context.Context, t Timeouts) error
}

// HeldTimeouts records changed timeouts: their original values, and the new ones. Both are zero for
// timeouts that were not changed.
type HeldTimeouts struct {
	Earlier Timeouts `json:"earlier"` // the values before our first change
	Set     Timeouts `json:"set"`     // the values that we set
}

// Plan compares the desired timeouts with the kernel's live ones. It returns those that have to be set, and h updated
// to record that. A zero in desired restores the timeout's original value if we changed it earlier, unless another
// program has changed it since.
func (h HeldTimeouts) Plan(desired, live Timeouts) (set Timeouts, held HeldTimeouts) {
	held = h
	for _, f := range timeoutFields {
		want := *f.field(&desired)
		current := *f.field(&live)
		original := f.field(&held.Earlier)
		ours := f.field(&held.Set)
		toSet := f.field(&set)
		switch {
		case want != 0:
			if *original == 0 { // not recorded yet
				*original = current
			}
			*ours = want
			if current != want {
				*toSet = want
			}
		case *original != 0: // recorded, but no longer desired
			stillOurs := current == *ours
			if stillOurs && current != *original {
				*toSet = *original
			}
			*original, *ours = 0, 0
		}
	}
	return set, held
}

// KeepTimeouts sets the desired timeouts, reads them back, and returns those that it had to change. It also restores
// timeouts that are no longer desired; see [HeldTimeouts.Plan]. save must store its argument, which you pass as held
// next time. It's called before any change, so that the original values can't get lost, and again after success.
func KeepTimeouts(
	ctx context.Context, h TimeoutHandle, held HeldTimeouts, desired Timeouts, save func(HeldTimeouts) error,
) (Timeouts, error) {
	live, err := h.Timeouts(ctx)
	if err != nil {
		return Timeouts{}, err
	}
	set, next := held.Plan(desired, live)

	// Keep each original value in the record until it is restored.
	if err := save(next.filledFrom(held)); err != nil {
		return Timeouts{}, err
	}

	if set != (Timeouts{}) {
		if err := h.SetTimeouts(ctx, set); err != nil {
			return Timeouts{}, err
		}
		if live, err = h.Timeouts(ctx); err != nil {
			return set, err
		}
	}
	for _, f := range timeoutFields {
		want := *f.field(&set)
		got := *f.field(&live)
		if want != 0 && got != want {
			return set, fmt.Errorf("timeout %s = %v: %w: %v", f.name, want, ErrNotTaken, got)
		}
	}
	return set, save(next)
}

// filledFrom returns h with the entries of previous for the timeouts that h does not record.
func (h HeldTimeouts) filledFrom(previous HeldTimeouts) HeldTimeouts {
	for _, f := range timeoutFields {
		original := f.field(&h.Earlier)
		ours := f.field(&h.Set)
		if *original == 0 { // not recorded
			*original = *f.field(&previous.Earlier)
			*ours = *f.field(&previous.Set)
		}
	}
	return h
}

// timeoutFields lists the fields of Timeouts. Each entry has a function that returns a pointer to its field.
var timeoutFields = []struct {
	name  string
	field func(*Timeouts) *time.Duration
}{
	{"tcp", func(t *Timeouts) *time.Duration { return &t.TCP }},
	{"tcp_fin", func(t *Timeouts) *time.Duration { return &t.TCPFin }},
	{"udp", func(t *Timeouts) *time.Duration { return &t.UDP }},
}

// String returns the timeouts that are not zero, such as "tcp 15m0s, udp 5m0s".
func (t Timeouts) String() string {
	var parts []string
	for _, f := range timeoutFields {
		if d := *f.field(&t); d != 0 {
			parts = append(parts, fmt.Sprintf("%s %v", f.name, d))
		}
	}
	return strings.Join(parts, ", ")
}
