package clientwatch

import (
	"net/netip"
	"testing"
)

func TestServerThatRefusesEveryClientIsAWarning(t *testing.T) {
	clients := map[string]func(*kernel) netip.Addr{
		"one client":                 func(*kernel) netip.Addr { return alice },
		"clients that try once each": (*kernel).stranger,
	}
	for name, client := range clients {
		play(t, name, both, func(t *testing.T, k *kernel) {
			k.every(second, func() {
				k.open(client(k), 0).request()
				k.open(client(k), 1).refuse()
			})
			if got := k.run(20); got != warning || k.fails(0) || !k.fails(1) {
				t.Errorf("there was %v: %+v, want a warning about the second server", got, k.last)
			}
			k.stop()
			requests(k)
			if k.run(20); k.level() != calm {
				t.Errorf("the warning outlasts the fault: %+v", k.last)
			}
		})
	}
}
