package director

import (
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

const vlink = "vr4.51.eth0"

// TestVirtualMACMoves follows a node through a takeover and a handover. The node answers as soon as its setup is
// complete, becomes silent when its successor has announced, and then removes the address.
func TestVirtualMACMoves(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lan := vrrptest.NewLAN()
		wire := &applytest.Segment{}
		hosts := []*applytest.Host{applytest.NewHost(), applytest.NewHost()}
		// The interface is left from a crash.
		hosts[1].VirtualLinks = []netif.VirtualLink{{Name: vlink, Up: true}}
		var nodes []*testNode
		for i, name := range []string{"lvs1", "lvs2"} {
			hosts[i].Segment = wire
			c := configtest.VirtualMAC(name)
			c.Services = nil
			own := netip.MustParseAddr(addressOf[name])
			n := newNode(t, c, lan.Host(name, "eth0", own), hosts[i])
			defer n.end()
			nodes = append(nodes, n)
		}
		better, worse := nodes[0], nodes[1]
		worse.start()
		settle(election)
		wantCalls(t, worse.host, "the start of the only node",
			"unlink "+vlink, "link "+vlink, "add 192.0.2.100/24", "read back", "raise "+vlink, "announce 192.0.2.100")
		better.start()
		settle(election)
		wantCalls(t, better.host, "the start of the better one",
			"link "+vlink, "add 192.0.2.100/24", "read back", "raise "+vlink, "announce 192.0.2.100")
		calls := worse.host.Did()
		i := slices.Index(calls, vlink+" muted: true")
		want := []string{vlink + " muted: true", "lower " + vlink, "remove 192.0.2.100/24"}
		if i < 0 || !slices.Equal(calls[i:], want) {
			t.Errorf("giving way did %q, want %q at the end", calls, want)
		}
	})
}
