package load

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

func proxyBlock(name string, id int, vip, more string) string {
	return fmt.Sprintf("[[vrrp]]\nname = %q\ninterface = \"eth0\"\nrouter_id = %d\naddresses = [%q]\n%s\n", name, id, vip, more)
}

func withProxy(more string) string {
	return proxyBlock("web", 100, "192.0.2.100/24", "proxy = "+proxyExample+"\n"+more)
}

func TestProxyOnlyFillsInWhatTheBlockLeavesOpen(t *testing.T) {
	type settings struct {
		interval, linger, maxPause time.Duration
		preempt, keep              bool
	}
	const quick, half, pause = 100 * time.Millisecond, 30 * time.Second, 2 * time.Second
	for more, want := range map[string]settings{
		``:                         {quick, half, pause, false, true},
		`interval = "1s"`:          {time.Second, half, pause, false, true},
		`version = 2`:              {time.Second, half, pause, false, true},
		`linger = "0s"`:            {quick, 0, 0, false, true},
		`linger = "1s"`:            {quick, time.Second, 0, false, true},
		`max_pause = "0s"`:         {quick, half, 0, false, true},
		`max_pause = "5s"`:         {quick, half, 5 * time.Second, false, true},
		`preempt = true`:           {quick, half, pause, true, true},
		`preempt_delay = "9s"`:     {quick, half, pause, true, true},
		`keep_if_all_down = false`: {quick, half, pause, false, false},
		`units = ["a.service"]`:    {quick, 0, 0, false, true},

		`track = [{ file = "/run/drain", weight = -60 }]`:    {quick, half, pause, true, true},
		`track = [{ file = "/run/primary", leader = true }]`: {quick, 0, 0, false, false},
	} {
		v := loadText(t, withProxy(more), testHost()).VRRP[0]
		if got := (settings{v.Interval, v.Linger, v.MaxPause, v.Preempt, v.KeepIfAllDown}); got != want {
			t.Errorf("with %s, the settings are %+v, want %+v", more, got, want)
		}
		if v.RequiresLinger() != (more == `linger = "1s"`) {
			t.Errorf("with %s, RequiresLinger is %t", more, v.RequiresLinger())
		}
	}
}

func TestTrackAddsToTheTrackersOfAProxy(t *testing.T) {
	const own = `track = [{ interface = "eth1" }, { process = "haproxy", every = "1s", fall = 5 }, { check = { port = 443 }, fall = 9 }]`
	c := loadText(t, withProxy(own), testHost())
	checkCanonicalForm(t, c, filepath.Join(t.TempDir(), "haldir.toml"))
	all := c.VRRP[0].Track
	names := slicesx.Map(all, config.Tracker.Name)
	if want := []string{"process haproxy", "port 80", "tcp 127.0.0.1:443", "interface eth1"}; !slices.Equal(names, want) {
		t.Fatalf("the trackers are %q, want %q", names, want)
	}
	if process := all[0]; !process.Polled || process.Check.Fall != 5 {
		t.Errorf("the process tracker has lost its settings: %v", process)
	}
	if port := all[2].Check; port.Fall != 9 || port.Type != track.TypePort {
		t.Errorf("the port check should keep its fall, and find a hang too: %v", port)
	}
}

func TestProxyCoversIPv6AndItsSyncGroup(t *testing.T) {
	c := loadText(t, proxyBlock("web", 100, "2001:db8::100/64", "proxy = { ports = [5432, 80] }")+
		proxyBlock("inner", 101, "192.0.2.101/24", "")+proxyBlock("other", 102, "192.0.2.102/24", "")+
		"[[sync_group]]\nname = \"both\"\nmembers = [\"web\", \"inner\"]\n", testHost())
	web, inner, other := c.VRRP[0], c.VRRP[1], c.VRRP[2]
	if len(c.Warnings) > 0 || inner.Preempt || inner.MaxPause != web.MaxPause || inner.Interval != web.Interval {
		t.Errorf("the other member is %+v, and the warnings are %v", inner, c.Warnings)
	}
	if !other.Preempt || other.Linger != 0 {
		t.Errorf("a block outside the group has changed: %+v", other)
	}
	for _, tracker := range c.Trackers(inner) {
		probes := tracker.Check.Options == track.Encode(track.Port{Probe: true})
		if tracker.Address != netip.IPv6Loopback() || probes != (tracker.Check.Port == 80) {
			t.Errorf("tracker %v asks %v", tracker, tracker.Address)
		}
	}
}

func TestMistypedProxyIsExplained(t *testing.T) {
	for proxy, advice := range map[string]string{
		`"haproxy"`:                     proxyExample,
		`{ process = "haproxy" }`:       `"ports" is missing`,
		`{ port = 80 }`:                 "ports",
		`{ ports = 80 }`:                "[80]",
		`{ ports = "80,443" }`:          "[80, 443]",
		`{ ports = [] }`:                "[80, 443]",
		`{ ports = [80, 80] }`:          "twice",
		`{ ports = [0] }`:               "1 to 65535",
		`{ ports = [80], process = 1 }`: "name of a program",

		`{ ports = [80], process = "/usr/sbin/nginx" }`: `"nginx"`,
	} {
		_, err := tryLoadText(t, proxyBlock("web", 100, "192.0.2.100/24", "proxy = "+proxy), testHost())
		if err == nil || !strings.Contains(err.Error(), advice) {
			t.Errorf("proxy = %s gives %v, want %s", proxy, err, advice)
		}
	}
}
