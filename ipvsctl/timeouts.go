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
	Earlier Timeouts `json:"earlier"`
	Set     Timeouts `json:"set"`
}

// Plan returns the timeouts to set, and the updated record. A timeout that is no longer desired is restored to its
// original value, unless another program has changed it in the meantime.
func (h HeldTimeouts) Plan(desired, live Timeouts) (set Timeouts, held HeldTimeouts) {
	held = h
	for _, f := range timeoutFields {
		want := *f.of(&desired)
		now := *f.of(&live)
		earlier := f.of(&held.Earlier)
		ours := f.of(&held.Set)
		switch {
		case want != 0:
			if *earlier == 0 {
				*earlier = now
			}
			*ours = want
			if now != want {
				*f.of(&set) = want
			}
		case *earlier != 0:
			if now == *ours && now != *earlier {
				*f.of(&set) = *earlier
			}
			*earlier, *ours = 0, 0
		}
	}
	return set, held
}

// KeepTimeouts sets the desired timeouts, reads them back, and returns those that it had to change. The function keep
// must save the record. It is called before a timeout is changed, and again after a timeout was restored.
func KeepTimeouts(
	ctx context.Context, h TimeoutHandle, held HeldTimeouts, desired Timeouts, keep func(HeldTimeouts) error,
) (Timeouts, error) {
	live, err := h.Timeouts(ctx)
	if err != nil {
		return Timeouts{}, err
	}
	set, next := held.Plan(desired, live)

	// Keep each original value in the record until it is restored.
	if err := keep(next.filledFrom(held)); err != nil {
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
		want := *f.of(&set)
		got := *f.of(&live)
		if want != 0 && got != want {
			return set, fmt.Errorf("timeout %s = %v: %w: %v", f.name, want, ErrNotTaken, got)
		}
	}
	return set, keep(next)
}

// filledFrom returns h with the entries of previous for the timeouts that h does not record.
func (h HeldTimeouts) filledFrom(previous HeldTimeouts) HeldTimeouts {
	for _, f := range timeoutFields {
		if *f.of(&h.Earlier) == 0 {
			*f.of(&h.Earlier) = *f.of(&previous.Earlier)
			*f.of(&h.Set) = *f.of(&previous.Set)
		}
	}
	return h
}

// timeoutFields lists the fields of Timeouts. The function of returns a pointer to the field.
var timeoutFields = []struct {
	name string
	of   func(*Timeouts) *time.Duration
}{
	{"tcp", func(t *Timeouts) *time.Duration { return &t.TCP }},
	{"tcp_fin", func(t *Timeouts) *time.Duration { return &t.TCPFin }},
	{"udp", func(t *Timeouts) *time.Duration { return &t.UDP }},
}

// String returns the timeouts that are not zero, such as "tcp 15m0s, udp 5m0s".
func (t Timeouts) String() string {
	var parts []string
	for _, f := range timeoutFields {
		if d := *f.of(&t); d != 0 {
			parts = append(parts, fmt.Sprintf("%s %v", f.name, d))
		}
	}
	return strings.Join(parts, ", ")
}
