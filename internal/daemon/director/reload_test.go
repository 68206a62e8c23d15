package director

import (
	"context"
	"errors"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// If a reload changes the check of a server, the server stays in the pool until the new check has a result.
func TestReloadKeepsThePool(t *testing.T) {
	tests := map[string]func(*config.Config){
		"service renamed":    func(c *config.Config) { c.Services[0].Name = "site" },
		"other port checked": func(c *config.Config) { c.Services[0].Checks[0].Port = 8080 },
	}
	for name, change := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				next := configtest.Pair("lvs1")
				change(next)
				n.reload(next)
				settle(20 * time.Second)
				wantCalls(t, n.host, "after the reload")
			})
		})
	}
}

// An operator reloads just after a change of the key file. The new key still takes effect.
func TestReloadDoesNotHideNewAdvertKeys(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var signedWith, number atomic.Int64
		p := startPairWith(t, func(n *testNode) {
			n.adverts = func() ([]secret.Key, error) {
				key := secret.Key{ID: uint8(number.Load()), Secret: oldKey.Secret}
				return []secret.Key{key}, nil
			}
		})
		defer p.end()
		p.lan.Tap(func(f vrrptest.Frame) {
			if trailer := len(f.Message) - hmacTrailerLength; trailer > 0 {
				keyID := f.Message[trailer+1]
				signedWith.Store(int64(keyID))
			}
		})
		steps := []struct {
			id   int64
			mode vrrp.HMACMode
		}{
			{7, vrrp.HMACReceive},
			{7, vrrp.HMACPermissive},
			{8, vrrp.HMACPermissive},
		}
		for _, step := range steps {
			number.Store(step.id)
			var interval time.Duration
			for name, n := range p.nodes {
				next := configtest.Pair(name)
				next.VRRP[0].HMAC = string(step.mode)
				n.reload(next)
				interval = next.VRRP[0].Interval
			}
			settle(2 * interval)
			signs := step.mode == vrrp.HMACPermissive
			if got := signedWith.Load(); signs && got != step.id {
				t.Errorf("adverts are signed with key %d, want %d", got, step.id)
			}
		}
	})
}

// The event has the first changes, and the number of all others.
func TestJournalHasChangesOfAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		next := configtest.Pair("lvs1")
		next.VRRP[0].Addresses = append(next.VRRP[0].Addresses, netip.MustParsePrefix("192.0.2.101/24"))
		n.reload(next)
		many := configtest.Pair("lvs1")
		for i := range 9 {
			address := netip.AddrFrom4([4]byte{192, 0, 2, byte(101 + i)})
			many.VRRP[0].Addresses = append(many.VRRP[0].Addresses, netip.PrefixFrom(address, 24))
		}
		n.reload(many)
		events, _ := n.director.journal.After(0, time.Time{})
		var details []string
		for _, e := range events {
			if e.Kind == journal.KindReload {
				details = append(details, e.Detail)
			}
		}
		const added = `virtual router "edge": addresses: + 192.0.2.101/24`
		if len(details) != 2 {
			t.Fatalf("%q, want two reloads", details)
		}
		if details[0] != added || !strings.HasSuffix(details[1], "+ 192.0.2.106/24; and 3 more") {
			t.Errorf("%q, want the address, then five of eight", details)
		}
	})
}

// If the kernel lacks IPVS, the reload must fail before it changes anything.
func TestFirstServiceNeedsIPVS(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) { n.config.Services = nil })
		defer n.end()
		settle(2 * election)
		n.host.Did()
		n.host.FakeTable.FailReads(ipvsctl.ErrUnavailable)
		n.setFile(configtest.Pair("lvs1"), nil)
		result, err := n.director.backend.Reload(t.Context())
		oneError := err == nil && !result.Applied && len(result.Errors) == 1
		if !oneError || !strings.Contains(result.Errors[0], ipvsctl.ErrUnavailable.Error()) {
			t.Errorf("reload: %+v, %v, want it refused for want of ip_vs", result, err)
		}
		settle(20 * time.Second)
		wantCalls(t, n.host, "after the refused reload")
		n.host.Mu.Lock()
		defer n.host.Mu.Unlock()
		if n.host.Sysctls != nil {
			t.Errorf("sysctls were changed: %v", n.host.Sysctls)
		}
	})
}

// The kernel may accept some kernel parameters before it refuses one.
func TestRefusedSysctlRestoresTheOthers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		before := slices.Clone(n.host.Sysctls)
		n.host.RefuseSome = func(all []netif.Sysctl) error {
			if len(all) > len(before) {
				return applytest.ErrTest
			}
			return nil
		}
		next := configtest.Pair("lvs1")
		next.Services[0].Forward = "nat"
		n.setFile(next, nil)
		result, err := n.director.backend.Reload(t.Context())
		if err != nil || result.Applied {
			t.Errorf("reload: %+v, %v, want it refused", result, err)
		}
		if !slices.Equal(n.host.Sysctls, before) {
			t.Errorf("sysctls %v, want %v", n.host.Sysctls, before)
		}
	})
}

// Reloads whose clients have given up must not accumulate while a disk hangs.
func TestAbandonedReloadsEnd(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		disk := make(chan struct{})
		load := n.director.reloader.Load
		n.director.reloader.Load = func(before *config.Config, _ []config.Text) (*config.Config, error) {
			<-disk
			return load(before, nil)
		}
		first := make(chan error, 1)
		go func() {
			_, err := n.director.backend.Reload(t.Context())
			first <- err
		}()
		synctest.Wait()
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		second := make(chan error, 1)
		go func() {
			_, err := n.director.backend.Reload(ctx)
			second <- err
		}()
		settle(2 * time.Second)
		select {
		case err := <-second:
			if !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("the second reload ended with %v, want %v", err, context.DeadlineExceeded)
			}
		default:
			t.Error("the second reload still waits for the first")
		}
		close(disk)
		if err := <-first; err != nil {
			t.Errorf("the first reload: %v", err)
		}
		synctest.Wait()
	})
}

// Only a later process needs the files. The running director must still follow the health of its servers.
func TestFullDiskKeepsServing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			if err := os.MkdirAll(filepath.Join(n.runDir, "services.json.new", "in the way"), 0o755); err != nil {
				t.Fatal(err)
			}
		})
		defer n.end()
		settle(time.Second)
		n.sendVerdict(configtest.Web1, "up")
		settle(election)
		if !n.forwards() {
			t.Error("the master does not forward")
		}
		status, err := n.director.backend.Status(t.Context())
		if err != nil || !mentions(status.Problems, "services.json") {
			t.Errorf("problems %q, %v, want one with services.json", status.Problems, err)
		}
	})
}

// The verdict may have been sent before the reload.
func TestVerdictOnAServerThatIsNoLongerConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		next := configtest.Pair("lvs1")
		next.Services[0].Real = next.Services[0].Real[:1]
		n.reload(next)
		n.sendVerdict(configtest.Web2, "up")
		settle(time.Second)
		n.host.Did()
		n.reload(configtest.Pair("lvs1"))
		settle(time.Second)
		wantCalls(t, n.host, "with the server back, which has not been checked since")
	})
}

// If the new configuration gives this node no priority in a virtual router, only other nodes can be its master.
func TestServicesOfForeignRouterAreRemoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, func(n *testNode) {
			n.config.VRRP[0].Priority = 0
			recorded := apply.RecordedServices{Services: []ipvsctl.ServiceKey{configtest.WebKey}}
			if err := statefile.Save(filepath.Join(n.runDir, "services.json"), recorded); err != nil {
				t.Fatal(err)
			}
			table := ipvsctl.Table{{Key: configtest.WebKey, Scheduler: "wlc"}}
			if _, err := setTable(n.host, table); err != nil {
				t.Fatal(err)
			}
		})
		defer n.end()
		settle(20 * time.Second)
		if live, _ := n.host.Table(t.Context()); len(live) != 0 {
			t.Errorf("services are still in the kernel: %v", live)
		}
	})
}

// If another program sends SIGTERM only to the director, the node must return to the election.
func TestDirectorStoppedByAnotherProgramReturns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		if err := n.stopDirector(); err != nil {
			t.Fatal(err)
		}
		n.killDirector()
		n.startDirector()
		select {
		case <-n.speakerEnded:
		case <-time.After(10 * time.Second):
			t.Fatal("the speaker, which has stopped for good, does not make room for another one")
		}
		n.killSpeaker()
		setDied(t, time.Now())
		n.startSpeaker()
		settle(20 * time.Second)
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want master with its address", state, n.holdsVIP())
		}
	})
}

// A router_id that only one node has would make the other one master as well.
func TestReloadRefusesASecondMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPair(t)
		defer p.end()
		for name, n := range p.nodes {
			next := configtest.Pair(name)
			next.VRRP[0].RouterID++
			n.setFile(next, nil)
		}
		wantRefusal := func(name, want string) {
			t.Helper()
			change := &api.Change{From: name, Files: []config.Text{{Text: "not installed yet"}}}
			requests := []api.ReconfigureRequest{
				{},
				{DryRun: true},
				{DryRun: true, Change: change},
			}
			for _, request := range requests {
				result := p.nodes[name].reconfigure(request)
				oneError := !result.Applied && len(result.Errors) == 1
				if !oneError || !strings.HasSuffix(result.Errors[0], want) {
					t.Errorf("%s, %+v: %+v, want it refused: %s", name, request, result, want)
				}
			}
		}
		wantApplied := func(name string) {
			t.Helper()
			result := p.nodes[name].reconfigure(api.ReconfigureRequest{})
			if !result.Applied {
				t.Errorf("%s: %+v", name, result)
			}
		}
		const remedy = "would both be master until both have the new router_id " +
			"(remedy: on lvs2, run haldir maintenance on; run haldir reload on lvs1, then on lvs2; " +
			"on lvs2, run haldir maintenance off)"
		wantRefusal("lvs1", "lvs1 and lvs2 "+remedy)
		wantRefusal("lvs2", "lvs2 and lvs1 "+remedy)

		p.nodes["lvs2"].maintain(api.MaintenanceRequest{On: true})
		settle(10 * time.Millisecond) // for a message
		wantApplied("lvs1")
		wantApplied("lvs2")
		settle(election)
		p.nodes["lvs2"].maintain(api.MaintenanceRequest{})
		settle(3 * election)
		if !p.nodes["lvs1"].holdsVIP() || p.nodes["lvs2"].holdsVIP() {
			t.Error("afterwards not only lvs1 is master")
		}
	})
}

// Both nodes get entirely new addresses, one after the other. The other node must not become a second master in the
// meantime, even if its speaker dies.
func TestNewAddressesOnOneNodeAfterTheOther(t *testing.T) {
	for _, order := range [][]string{{"lvs2", "lvs1"}, {"lvs1", "lvs2"}} {
		t.Run(order[0]+" first", func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startPair(t)
				defer p.end()
				next := netip.MustParsePrefix("192.0.2.200/24")
				for _, name := range order {
					c := configtest.Pair(name)
					c.VRRP[0].Addresses = []netip.Prefix{next}
					c.Services = nil
					p.nodes[name].reload(c)
					settle(10 * time.Millisecond)
					for _, crashes := range order {
						p.nodes[crashes].killSpeaker()
						synctest.Wait()
						setDied(t, time.Now())
						settle(10 * time.Millisecond)
						p.nodes[crashes].startSpeaker()
						settle(2 * election)
					}
					one := p.nodes["lvs1"].stateOf("edge")
					two := p.nodes["lvs2"].stateOf("edge")
					if one != vrrp.Master || two != vrrp.Backup {
						t.Errorf("after the reload of %s: lvs1 is %v, lvs2 is %v, want master and backup",
							name, one, two)
					}
				}
				if !p.nodes["lvs1"].hasAddress(next) || p.nodes["lvs2"].hasAddress(next) {
					t.Error("not only lvs1 has the new address")
				}
			})
		})
	}
}

// If a node was started with a different router_id, a reload that corrects it is accepted, although other keys still
// differ.
func TestReloadEndsASecondMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startPairWith(t, func(n *testNode) {
			if n.config.Node == "lvs2" {
				n.config.VRRP[0].RouterID++
			}
		})
		defer p.end()
		if !p.nodes["lvs1"].holdsVIP() || !p.nodes["lvs2"].holdsVIP() {
			t.Fatal("not both nodes are master")
		}
		next := configtest.Pair("lvs2")
		next.Services[0].Real[0].Weight = 7
		p.nodes["lvs2"].setFile(next, nil)
		result := p.nodes["lvs2"].reconfigure(api.ReconfigureRequest{})
		if !result.Applied {
			t.Errorf("%+v", result)
		}
		settle(3 * election)
		if !p.nodes["lvs1"].holdsVIP() || p.nodes["lvs2"].holdsVIP() {
			t.Error("afterwards not only lvs1 is master")
		}
	})
}

// Files that are not installed would be lost with the next restart.
func TestFilesOfAClientAreOnlyForADryRun(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		change := &api.Change{From: "lvs1", Files: []config.Text{{Name: "haldir.toml"}}}
		requests := []api.ReconfigureRequest{
			{Change: change},
			{Change: change, DryRun: true, Pair: true},
			{Change: change, DryRun: true, Previous: true},
			{Change: &api.Change{From: "lvs1"}, DryRun: true},
		}
		for _, request := range requests {
			_, err := n.director.backend.Reconfigure(t.Context(), request)
			if !errors.Is(err, api.ErrInvalid) {
				t.Errorf("%+v: error %v, want %v", request, err, api.ErrInvalid)
			}
		}
	})
}
