package vrrp_test

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// Only a master sends from "the virtual router MAC address as source" (RFC 9568, section 7.2).
// A router that resigns or gives way must not move the switches back from its successor.
func TestOnlyAMasterSpeaksFromTheVirtualMAC(t *testing.T) {
	inBubble(t, func(w *world) {
		via := map[string]map[uint8]string{"a": {}, "b": {}} // by host and priority
		w.lan.Tap(func(f vrrptest.Frame) {
			w.mu.Lock()
			defer w.mu.Unlock()
			priority := f.Message[priorityAt]
			via[f.From][priority] = f.Via
		})
		withVirtualMAC := func(priority uint8) []vrrp.RouterConfig {
			cfg := config(priority)
			cfg.Via = "vr4.51.eth0"
			return []vrrp.RouterConfig{cfg}
		}
		a := w.startNode("a", alpha)
		b := w.startNode("b", beta)
		a.Set(withVirtualMAC(200), nil)
		b.Set(withVirtualMAC(100), nil)
		time.Sleep(5 * time.Second)
		a.Handover([]string{"edge"})
		time.Sleep(5 * time.Second)
		want := map[string]map[uint8]string{
			"a": {200: "vr4.51.eth0", 0: ""},
			"b": {100: "vr4.51.eth0"},
		}
		w.mu.Lock()
		defer w.mu.Unlock()
		for host, all := range want {
			for priority, name := range all {
				if got, sent := via[host][priority]; !sent || got != name {
					t.Errorf("%s sent priority %d: %v, by %q; want by %q", host, priority, sent, got, name)
				}
			}
		}
	})
}

// A change of Via does not change the role.
func TestViaChangesWithoutATransition(t *testing.T) {
	inBubble(t, func(w *world) {
		last := ""
		a := w.startNode("a", alpha)
		w.lan.Tap(func(f vrrptest.Frame) {
			w.mu.Lock()
			defer w.mu.Unlock()
			last = f.Via
		})
		a.setRouters(config(255))
		time.Sleep(1500 * time.Millisecond)
		w.discardEvents()
		cfg := config(255)
		cfg.Via = "vr4.51.eth0"
		a.setRouters(cfg)
		time.Sleep(time.Second)
		w.wantNoEvents()
		w.mu.Lock()
		defer w.mu.Unlock()
		if last != cfg.Via {
			t.Errorf("the last advert went by %q, want %q", last, cfg.Via)
		}
	})
}
