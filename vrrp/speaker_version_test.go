package vrrp_test

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/vrrp"
)

func config2(priority uint8) vrrp.RouterConfig {
	cfg := config(priority)
	cfg.Version = 2
	cfg.Authentication = "secret"
	return cfg
}

func TestVersion2ElectionAndFailover(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.setRouters(config2(200))
		b.setRouters(config2(100))
		w.discardEvents()
		time.Sleep(3300 * time.Millisecond)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		got := b.status()
		heardAOnce := got.Master == alpha && got.Received == 1
		if !heardAOnce || len(got.Dropped) != 0 || got.Heard.Checksum != "" {
			w.Errorf("b: master %v, received %d, dropped %v, heard %+v",
				got.Master, got.Received, got.Dropped, got.Heard)
		}
		if got.Authentication != "" || got.Version != 2 {
			w.Errorf("status shows version %d and password %q, want 2 and none", got.Version, got.Authentication)
		}
		a.crash()
		time.Sleep(masterDown100)
		w.want("6.828125s b sends 100", "6.828125s b: backup to master: master silent")
		b.crash()
		text := b.log.String()
		warns := strings.Contains(text, "everyone on the link can read the password")
		if !warns || strings.Contains(text, "secret") {
			w.Errorf("the log does not warn of the password, or has it:\n%s", text)
		}
	})
}

// RFC 3768, 7.1: adverts that do not match the local configuration are discarded, and
// counted by reason.
func TestVersion2DropsMismatchedAdverts(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		a.setRouters(config2(200))
		w.discardEvents()
		inject := func(p vrrp.Packet) {
			p.VRID = 51
			p.Priority = 250
			p.Addresses = []netip.Addr{vip}
			m, err := p.Append(nil, beta, vrrp.Group)
			if err != nil {
				w.Fatal(err)
			}
			w.lan.Inject(vrrp.Datagram{Source: beta, Destination: vrrp.Group, TTL: 255, Payload: m})
		}
		for range 3 {
			inject(vrrp.Packet{Interval: time.Second})
			inject(vrrp.Packet{Version: 2, Interval: time.Second})
			inject(vrrp.Packet{Version: 2, Interval: time.Second, Authentication: "Secret"})
			inject(vrrp.Packet{Version: 2, Interval: 2 * time.Second, Authentication: "secret"})
			time.Sleep(time.Second)
		}
		time.Sleep(skew200)
		w.want("3.21875s a sends 200", "3.21875s a: backup to master: master silent")
		want := map[string]uint64{"version": 3, "authentication": 6, "other interval": 3}
		if d := cmp.Diff(want, a.status().Dropped); d != "" {
			w.Errorf("dropped (-want +got):\n%s", d)
		}
	})
}

// Both forms of the checksum are accepted, and the status shows which one the peer uses.
func TestStatusShowsChecksumOfThePeer(t *testing.T) {
	for _, form := range []vrrp.Checksum{vrrp.ChecksumRFC5798, vrrp.ChecksumRFC9568} {
		inBubble(t, func(w *world) {
			a := w.startNode("a", alpha)
			b := w.startNode("b", beta)
			cfg := config(200)
			cfg.Checksum = form
			a.setRouters(cfg)
			b.setRouters(config(100))
			time.Sleep(3300 * time.Millisecond)
			got := b.status()
			if got.Heard == nil || got.Heard.Checksum != form || len(got.Dropped) != 0 {
				w.Errorf("b heard %+v, dropped %v; want checksum %q", got.Heard, got.Dropped, form)
			}
		})
	}
}

// A password that is set at run time takes effect at once, with a warning.
func TestPasswordChangesAtRunTime(t *testing.T) {
	inBubble(t, func(w *world) {
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		open := config2(200)
		open.Authentication = ""
		a.setRouters(config2(255))
		b.setRouters(open)
		time.Sleep(1500 * time.Millisecond)
		if got := b.status(); got.Received != 0 {
			w.Errorf("received %d with a password that is not ours", got.Received)
		}
		b.setRouters(config2(200))
		time.Sleep(time.Second)
		if got := b.status(); got.Received != 1 || got.Master != alpha {
			w.Errorf("received %d from %v, want one from %v", got.Received, got.Master, alpha)
		}
		b.crash()
		if !strings.Contains(b.log.String(), "everyone on the link can read the password") {
			w.Error("no warning of the password")
		}
	})
}
