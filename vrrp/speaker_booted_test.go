package vrrp_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// On a host that has just booted, switches may not forward yet. That delays only routers
// that start from nothing, and not those that resume.
func TestLinksOfAHostThatHasJustBootedSettle(t *testing.T) {
	const masterDown = masterDown200 / 10 // at an interval of 100 ms
	follows := map[string]vrrp.Resume{
		"r": {State: vrrp.Backup, Master: beta, MasterInterval: 100 * time.Millisecond},
	}
	tests := []struct {
		name   string
		booted bool
		later  time.Duration
		resume map[string]vrrp.Resume
		master time.Duration
	}{
		{name: "just booted", booted: true, master: time.Second},
		{name: "up for long", master: masterDown},
		{name: "after a crash", booted: true, resume: follows, master: masterDown},
		{
			name:   "a router that is added later",
			booted: true,
			later:  5 * time.Second,
			master: 5*time.Second + masterDown,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.startNode("a", alpha)
				if test.booted {
					a.Booted()
				}
				if test.later > 0 {
					a.Set(nil, nil)
					time.Sleep(test.later)
				}
				cfg := config(200)
				cfg.Name = "r"
				cfg.Interval = 100 * time.Millisecond
				a.Set([]vrrp.RouterConfig{cfg}, test.resume)
				w.discardEvents()
				untilTakeover := test.master - test.later
				time.Sleep(untilTakeover - time.Microsecond)
				w.wantNoEvents()
				time.Sleep(time.Microsecond)
				w.want(fmt.Sprintf("%v a sends 200", test.master),
					fmt.Sprintf("%v a: backup to master: master silent", test.master))
			})
		})
	}
}
