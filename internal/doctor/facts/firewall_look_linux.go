package facts

import (
	"cmp"
	"context"
	"sync"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
)

// firewallLookMu serializes the firewall tests of this process. Without it, the test for a reload could fail on a slow
// host because the daemon's regular test is still running.
var firewallLookMu sync.Mutex

// LookAtFirewall sends test packets through this host's firewall and returns their traces. The packets never leave the
// host. Unlike LookAround, it doesn't spend time listening to the network, but it does wait for a concurrent call to
// finish.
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

// repeatIfDisturbed runs a firewall test, and runs it once more if the rules changed during the test. If they change
// again, the result's Untraced field says so.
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
