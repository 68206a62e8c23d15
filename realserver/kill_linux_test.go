package realserver

import (
	"encoding/json"
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestKernelStateIsCorrectAfterCrashAtAnySystemCall kills processes that set up or
// restore this host at every system call. The segment must never see a VIP, and the next process must
// complete or undo the work.
func TestKernelStateIsCorrectAfterCrashAtAnySystemCall(t *testing.T) {
	testenv.Long(t)
	services := []Service{
		service("held", "dr", "192.0.2.100:80", "192.0.2.11"),
		service("held6", "dr", "[2001:db8::100]:80", server6.String()),
		redirected("redirected", "192.0.2.100:81", "192.0.2.11", 8081),
		service("translated", "nat", "192.0.2.100:82", "192.0.2.11"),
	}
	testenv.Root(t)
	if testenv.InGuest() { // others are tested outside of the guest
		gue := tunnelled("wrapped", "192.0.2.100:80", "gue", 6080)
		services = []Service{over6(gue)}
		loadTunnel(t, netif.DeviceIP6)
	}
	far := segment6(t)
	v := victim{t: t}
	v.arp = startARPAsker(t, far, vip, serverAddr)
	v.nd = startNDAsker(t, far, vip6, server6)
	v.Runner, v.state = runnerOnHost(t, services...)
	v.StateDir = filepath.Join(v.StateDir, "run")
	text, err := json.Marshal(v.state)
	testenv.Must(t, err)
	path := filepath.Join(filepath.Dir(v.StateDir), actState)
	testenv.Must(t, os.WriteFile(path, text, 0o600))
	setUnusualSysctls(t, map[string]string{
		"all/arp_ignore":    "0",
		"all/arp_announce":  "1",
		"eth0/arp_ignore":   "0",
		"eth0/arp_announce": "0",
	})
	before := v.readHost()
	least := map[string]int{"apply": 25, "remove": 18}
	for _, what := range []string{"apply", "remove"} {
		at := 1
		for ; ; at++ {
			story := fmt.Sprintf("%s killed at the %dth system call", what, at)
			if what == "remove" {
				v.must(story, v.Apply(t.Context(), v.state))
			}
			cmd := exec.Command("/proc/self/exe")
			order := fmt.Sprintf("%s=%s %s", actVariable, what, v.StateDir)
			cmd.Env = append(os.Environ(), order)
			killed, err := killAt(cmd, at)
			v.must(story, err)
			v.arp.expectSilence(story)
			v.nd.expectSilence(story)
			if at%2 == 0 { // every other time, complete the work before it is undone
				v.must(story, v.Apply(t.Context(), v.state))
			}
			v.must(story, v.Remove(t.Context()))
			if d := cmp.Diff(before, v.readHost(), equateNetip); d != "" {
				t.Fatalf("%s, then undone (-before +after):\n%s", story, d)
			}
			if !killed {
				break
			}
		}
		t.Logf("%s: killed at each of %d system calls", what, at-1)
		if at < least[what] {
			t.Errorf("%s made %d system calls, so not every one was tried", what, at-1)
		}
	}
}

// victim is a host whose processes are killed while a neighbour sends ARP requests for its VIPs.
type victim struct {
	*Runner
	t       *testing.T
	state   State
	arp, nd *asker
}

func (v *victim) must(story string, err error) {
	v.t.Helper()
	if err != nil {
		v.t.Fatalf("%s: %v", story, err)
	}
}

// hostState is everything that a Runner may change.
type hostState struct {
	Sysctls   map[string]string
	Addresses []netif.PresentAddress
	Tunnels   []netif.Tunnel
	Ports     []netip.AddrPort
	Redirects netif.Redirects
	Clamps    netif.Clamps
	Silences  netif.Silences
	Files     []string
}

func (v *victim) readHost() hostState {
	v.t.Helper()
	h := hostState{Sysctls: confSysctls(v.t), Addresses: addresses(v.t)}
	for _, tunnel := range v.state.Tunnels {
		h.Tunnels = append(h.Tunnels, readTunnel(v.t, tunnel.Name))
	}
	ctx := v.t.Context()
	var err error
	if len(v.state.Ports) > 0 {
		h.Ports, err = new(netif.RealServer).GUEPorts(ctx)
		v.must("reading the ports", err)
	}
	h.Redirects, err = new(netif.RealServer).ReadRedirects(ctx)
	v.must("reading the redirects", err)
	h.Clamps, err = new(netif.RealServer).ReadClamps(ctx)
	v.must("reading the clamps", err)
	h.Silences, err = new(netif.RealServer).ReadSilences(ctx)
	v.must("reading the silences", err)
	h.Files, err = filepath.Glob(filepath.Join(v.StateDir, "*"))
	v.must("listing the files", err)
	return h
}
