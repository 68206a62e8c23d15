package director

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

func link(name string) netif.Link { return netif.Link{Name: name} }

func TestLinkThatIsNotReportedYetCostsNoRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		// The watcher first reports all links as new, and then their state.
		n.director.watchKernel(netif.Event{Kind: netif.LinkNew, Link: link("eth0")})
		n.killSpeaker()
		setDied(t, time.Now())
		settle(10 * time.Millisecond)
		n.startSpeaker()
		settle(time.Second)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("state %v, want master", state)
		}
	})
}

func TestLinkDownEndsTheRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth0")})
		settle(time.Second)
		if n.holdsVIP() {
			t.Error("the address is still there")
		}
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		settle(election)
		if !n.holdsVIP() {
			t.Error("the address did not come back with the link")
		}
	})
}

func TestMissingInterfaceIsNamed(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("ens18")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkGone, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(5 * time.Second)
		s, err := n.director.backend.Status(t.Context())
		testenv.Must(t, err)
		pair := s.Pair
		missing := strings.Contains(pair.Text, "eth0 does not exist on lvs1")
		if !missing || !strings.Contains(pair.Remedy, "which has ens18") {
			t.Errorf("%s Remedy: %s", pair.Text, pair.Remedy)
		}
	})
}

// A recreated interface has the kernel's defaults. That must not wait for the next sweep.
func TestInterfaceThatIsMadeAgainGetsItsParameters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(time.Second)
		swapSysctls := func(next []netif.Sysctl) []netif.Sysctl {
			n.host.Mu.Lock()
			defer n.host.Mu.Unlock()
			before := n.host.Sysctls
			n.host.Sysctls = next
			return before
		}
		want := swapSysctls(nil)
		if len(want) == 0 {
			t.Fatal("no parameters are set: this test shows nothing")
		}
		for _, kind := range []netif.EventKind{netif.LinkGone, netif.LinkNew, netif.LinkUp} {
			n.director.watchKernel(netif.Event{Kind: kind, Link: link("eth0")})
		}
		settle(time.Millisecond)
		if got := swapSysctls(nil); !slices.Equal(got, want) {
			t.Errorf("parameters %v, want %v", got, want)
		}
	})
}

func TestInterfaceThatIsNotThereIsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(time.Second)
		if state, _ := n.role(); state != vrrp.Init {
			t.Errorf("state %v, want init: the reading is over and eth0 was not in it", state)
		}
	})
}

func TestRemovedAddressIsPutBack(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.host.Mu.Lock()
		n.host.Present = nil
		n.host.Mu.Unlock()
		gone := netif.PresentAddress{Address: configtest.VIP, Ours: true}
		n.director.watchKernel(netif.Event{Kind: netif.AddressGone, Address: gone})
		synctest.Wait()
		wantCalls(t, n.host, "after another program removed the address", "add 192.0.2.100/24", "read back")
		const putBack = "address 192.0.2.100/24: put back (another program had removed it, from eth0, 1 within a minute)"
		lines, _ := n.events(0)
		if last := lines[len(lines)-1]; last != putBack {
			t.Errorf("events %q, want one of the address at the end", lines)
		}
	})
}

func TestVirtualAddressOfAnotherProgramIsReplacedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.host.Mu.Lock()
		n.host.Present = nil
		n.host.Mu.Unlock()
		gone := netif.PresentAddress{Address: configtest.VIP}
		n.director.watchKernel(netif.Event{Kind: netif.AddressGone, Link: link("eth0"), Address: gone})
		synctest.Wait()
		wantCalls(t, n.host, "after another program removed its address", "add 192.0.2.100/24", "read back")
	})
}

// It may be the node's own address, which must not stay behind ours until the next sweep.
func TestNewAddressOfAnotherProgramIsComparedAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		settle(time.Millisecond)
		own := netif.PresentAddress{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.1/24")}
		n.director.watchKernel(netif.Event{Kind: netif.AddressNew, Link: link("eth0"), Address: own})
		synctest.Wait()
		if age := time.Since(n.director.host.applier.Outcome().At); age > 0 {
			t.Errorf("the host was last compared %v ago", age)
		}
	})
}

func TestRemovedRoutingIsRestored(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config.VRRP[0].Rules = []config.Rule{
				{From: netip.MustParsePrefix("192.0.2.100/32"), Table: 100, Priority: 1000},
			}
		})
		defer n.end()
		settle(2 * election)
		if _, err := n.host.SetRouting(t.Context(), netif.Routing{}); err != nil {
			t.Fatal(err)
		}
		n.host.Did()
		n.director.watchKernel(netif.Event{Kind: netif.RoutingGone})
		synctest.Wait()
		wantCalls(t, n.host, "after another program removed the rule", "0 routes, 1 rules")
	})
}

// A host may have hundreds of interfaces, and the loop is busy while the director starts.
func TestFloodOfEventsLosesNone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.silenceChecker()
		n.startDirector()
		settle(time.Millisecond)
		for i := range 1000 {
			veth := link(fmt.Sprintf("veth%d", i))
			n.director.watchKernel(netif.Event{Kind: netif.LinkNew, Link: veth})
			n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: veth})
		}
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		settle(2 * helloTimeout)
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(time.Second)
		if state, _ := n.role(); state != vrrp.Master {
			t.Errorf("state %v, want master: eth0 was reported up", state)
		}
	})
}

func TestInterfacesThatComeAndGoAreForgotten(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		for i := range 100 {
			name := link(fmt.Sprintf("veth%d", i))
			for _, kind := range []netif.EventKind{netif.LinkUp, netif.LinkDown, netif.LinkGone} {
				n.director.watchKernel(netif.Event{Kind: kind, Link: name})
				synctest.Wait()
			}
		}
		err := n.director.do(t.Context(), func() {
			if len(n.director.links.up) != 0 {
				t.Errorf("%d interfaces are remembered that are gone", len(n.director.links.up))
			}
		})
		if err != nil {
			t.Fatal(err)
		}
	})
}

// addInsideRouter adds a virtual router on eth1.
func addInsideRouter(c *config.Config) *config.Config {
	v := c.VRRP[0]
	v.Name = "inside"
	v.Interface = "eth1"
	v.RouterID = 52
	v.Addresses = []netip.Prefix{netip.MustParsePrefix("198.51.100.100/24")}
	c.VRRP = append(c.VRRP, v)
	return c
}

// manyPorts opens the same port for every interface name.
type manyPorts struct{ vrrp.Network }

func (m manyPorts) Open(string) (vrrp.Port, error) { return m.Network.Open("eth0") }

func (n *testNode) reload(c *config.Config) {
	n.t.Helper()
	n.setFile(c, nil)
	result, err := n.director.backend.Reload(n.t.Context())
	if err != nil || !result.Applied {
		n.t.Fatalf("reload: %+v, %v, want it applied", result, err)
	}
}

func (n *testNode) stateOf(router string) vrrp.State {
	n.t.Helper()
	var role desired.Role
	n.onLoop(func() { role = n.director.roles.byName[router] })
	return role.State
}

func TestAddedRouterOnAnInterfaceThatWasNeverUpWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.network = manyPorts{n.network} })
		defer n.end()
		synctest.Wait()
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth0")})
		n.director.watchKernel(netif.Event{Kind: netif.LinkNew, Link: link("eth1")})
		n.director.watchKernel(netif.Event{Kind: netif.Synced})
		settle(election)
		n.reload(addInsideRouter(configtest.Pair("lvs1")))
		settle(2 * election)
		if got := n.stateOf("inside"); got != vrrp.Init {
			t.Errorf("without carrier the router is %v, want init", got)
		}
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		settle(2 * election)
		if got := n.stateOf("inside"); got != vrrp.Master {
			t.Errorf("with carrier the router is %v, want master", got)
		}
	})
}

func TestAddedRouterOnAnInterfaceThatIsUpAgainStarts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.network = manyPorts{n.network}
			addInsideRouter(n.config)
		})
		defer n.end()
		settle(election)
		n.director.watchKernel(netif.Event{Kind: netif.LinkDown, Link: link("eth1")})
		settle(time.Second)
		n.reload(configtest.Pair("lvs1"))
		settle(time.Second)
		n.director.watchKernel(netif.Event{Kind: netif.LinkUp, Link: link("eth1")})
		settle(time.Second)
		n.reload(addInsideRouter(configtest.Pair("lvs1")))
		settle(2 * election)
		if got := n.stateOf("inside"); got != vrrp.Master {
			t.Errorf("the router is %v, want master: its interface came up while nothing was configured on it", got)
		}
	})
}
