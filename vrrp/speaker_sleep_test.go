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
		"query": func(a *node) { a.w.wantRoles(vrrp.Backup, a) },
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
				a := w.startNode("a", alpha)
				a.setRouters(config(200))
				time.Sleep(4 * time.Second)
				w.discardEvents()
				a.host.Sleep(time.Second)
				time.Sleep(500 * time.Millisecond)
				w.want("4.21875s a sends 200")
				a.host.Sleep(time.Hour)
				first(a)
				got := w.takeEvents()
				if len(got) != 1 || a.status().Reason != vrrp.ReasonStalled {
					w.Errorf("%q, want a backup because of its own silence, and nothing else", got)
				}
				if late, _ := a.Lateness(w.Context()); late.Max < 59*time.Minute {
					w.Errorf("the worst lateness is %v, want that of the missed advert", late.Max)
				}
				noticedAt := a.status().Since
				if age := time.Since(noticedAt); age > time.Second {
					w.Errorf("it noticed %v ago", age)
				}
			})
		})
	}
}

// A suspension increases the age of the last advert. A backup does not mistake that for
// silence of the master.
func TestSuspensionCountsInAgeOfLastAdvert(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config(200))
		b.setRouters(config(100))
		time.Sleep(4 * time.Second)
		w.discardEvents()
		b.host.Sleep(time.Hour)
		if got := b.status(); got.Heard.Age < time.Hour || got.State != vrrp.Backup {
			w.Errorf("it is %v and heard %+v, want a backup and an hour ago", got.State, got.Heard)
		}
		time.Sleep(500 * time.Millisecond)
		w.want("4.21875s a sends 200")
	})
}

func TestShortSuspensionBringsTheNextAdvertForwardOnce(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config(255))
		w.discardEvents()
		a.host.Sleep(300 * time.Millisecond)
		w.wantRoles(vrrp.Master, a) // wakes the Speaker
		time.Sleep(2 * time.Second)
		w.want("700ms a sends 255", "1.7s a sends 255")
	})
}

func TestSuspensionBeforeTheStartIsNoNews(t *testing.T) {
	inBubble(t, func(w *world) {
		host := w.lan.Host("a", "eth0", alpha)
		host.Sleep(time.Hour)
		a := w.startNodeOn("a", host)
		a.setRouters(config(255))
		a.wantLogged("suspended", 0)
	})
}
