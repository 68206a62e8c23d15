package vrrp_test

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// A master that was suspended for longer than its peer's patience listens before it
// advertises, no matter which event comes first.
func TestSuspendedMasterListensBeforeItSpeaks(t *testing.T) {
	tests := map[string]func(a *node){
		"timer": func(*node) { time.Sleep(time.Second) },
		"order": func(a *node) { a.Handover([]string{"edge"}) },
		"packet of a lesser master": func(a *node) {
			advert := vrrp.Packet{
				VRID:      51,
				Priority:  100,
				Interval:  time.Second,
				Addresses: config(100).Addresses,
			}
			m, err := advert.Append(nil, beta, vrrp.Group)
			if err != nil {
				t.Fatal(err)
			}
			a.w.lan.Inject(vrrp.Datagram{Source: beta, Destination: vrrp.Group, TTL: 255, Payload: m})
		},
	}
	for name, first := range tests {
		t.Run(name, func(t *testing.T) {
			inBubble(t, func(w *world) {
				a := w.node("a", alpha)
				a.Set([]vrrp.RouterConfig{config(200)}, nil)
				time.Sleep(4 * time.Second)
				w.took()
				a.host.Sleep(time.Second)
				time.Sleep(500 * time.Millisecond)
				w.want("4.21875s a sends 200")
				a.host.Sleep(time.Hour)
				first(a)
				if got := w.took(); len(got) != 1 || a.status().Reason != vrrp.ReasonStalled {
					w.Errorf("%q, want a backup because of its own silence, and nothing else", got)
				}
				if silent := time.Since(a.status().Since); silent > time.Second {
					w.Errorf("it noticed %v ago", silent)
				}
			})
		})
	}
}

// A suspension increases the age of the last advert. A backup does not mistake that for
// silence of the master.
func TestSuspensionCountsInAgeOfLastAdvert(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.node("a", alpha)
		b := w.node("b", beta)
		a.Set([]vrrp.RouterConfig{config(200)}, nil)
		b.Set([]vrrp.RouterConfig{config(100)}, nil)
		time.Sleep(4 * time.Second)
		w.took()
		b.host.Sleep(time.Hour)
		if got := b.status(); got.Heard.Age < time.Hour || got.State != vrrp.Backup {
			w.Errorf("it is %v and heard %+v, want a backup and an hour ago", got.State, got.Heard)
		}
		time.Sleep(500 * time.Millisecond)
		w.want("4.21875s a sends 200")
	})
}
