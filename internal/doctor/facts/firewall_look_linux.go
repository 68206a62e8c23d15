package facts

import (
	"cmp"
	"context"
	"sync"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
)

// firewallLookMu makes the test of a reload wait for the regular one. It would otherwise fail on a slow host.
var firewallLookMu sync.Mutex

// LookAtFirewall sends test packets through the firewall of this host. They do not leave the host. Unlike LookAround
// it does not listen for a while, but it waits for a concurrent call to finish.
func LookAtFirewall(ctx context.Context, packets []nftrace.Packet) *Segment {
	firewallLookMu.Lock()
	defer firewallLookMu.Unlock()
	return repeatIfDisturbed(func() *Segment {
		s := &Segment{}
		finish := s.observeFirewall(ctx, packets)
		finish()
		return s
	})
}

// repeatIfDisturbed repeats a disturbed test once.
func repeatIfDisturbed(test func() *Segment) (s *Segment) {
	for range 2 {
		s = test()
		if !s.Disturbed {
			return s
		}
	}
	s.Untraced = cmp.Or(s.Untraced, "the rules of the firewall changed during the test")
	return s
}
