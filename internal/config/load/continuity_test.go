package load

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

const continuityDoc = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
real = [{ address = "192.0.2.11" }]
`

func TestConnectionSyncValues(t *testing.T) {
	c := loadText(t, continuityDoc+"[connection_sync]\ninterface = \"eth10\"\nid = 7\n", testHost())
	want := config.ConnectionSync{
		Interface: "eth10",
		ID:        7,
		Group:     netip.MustParseAddr("224.0.0.81"),
		Port:      8848,
		TTL:       1,
		Refresh:   10 * time.Second,
		Retries:   1,
	}
	if c.Sync == nil || *c.Sync != want {
		t.Errorf("connection_sync = %+v, want %+v", c.Sync, want)
	}
	const allKeys = `[connection_sync]
interface = '{{ GetDefaultInterfaces | attr "name" }}'
id = 255
group = "239.1.1.1"
port = 1
ttl = 255
refresh = "10m"
retries = 0
queue = 2147483647
`
	realServer := Options{
		Node:      "rs1",
		Hostname:  testHost().Hostname,
		Addresses: testHost().Addresses,
	}
	c = loadText(t, continuityDoc+allKeys, realServer)
	want = config.ConnectionSync{
		Interface:         c.Sync.Interface,
		InterfaceTemplate: c.Sync.InterfaceTemplate,
		ID:                255,
		Group:             netip.MustParseAddr("239.1.1.1"),
		Port:              1,
		TTL:               255,
		Refresh:           10 * time.Minute,
		Queue:             1<<31 - 1,
	}
	if *c.Sync != want || c.Sync.InterfaceTemplate == "" {
		t.Errorf("connection_sync = %+v, want %+v", *c.Sync, want)
	}
	if !strings.Contains(canonicalText(c), "[connection_sync]\ninterface = \"{{") {
		t.Errorf("the canonical text has the interface of this node: %s", canonicalText(c))
	}
}

func TestAddressesMayUseOtherInterfaces(t *testing.T) {
	c := config.Config{VRRP: []config.VRRP{{
		Interface:  "eth0",
		Attributes: []config.ExtraAddress{{Interface: "eth1"}},
		Also:       []config.ExtraAddress{{Interface: "eth2"}},
	}}}
	for ifname, want := range map[string]bool{"eth0": true, "eth1": true, "eth2": true, "eth3": false} {
		if c.Uses(ifname) != want {
			t.Errorf("Uses(%q) = %v", ifname, !want)
		}
	}
}

// The warning names the missing interface and suggests an existing one.
func TestMissingInterfacesAreAwaited(t *testing.T) {
	const sync = "[connection_sync]\ninterface = \"eth11\"\nid = 7\n"
	onMissingInterface := strings.Replace(continuityDoc, "eth0", "eth1", 1)
	file := writeTempFile(t, "a.toml", onMissingInterface+sync)
	opt := testHost()
	opt.Awaited = func(ifname string) bool { return ifname != "eth11" }
	_, err := Files(file, opt)
	got := errorText(err)
	if !strings.Contains(got, `no interface "eth11"`) || strings.Contains(got, `eth1"`) {
		t.Errorf("error %v, want one about only eth11", err)
	}
	opt.Awaited = func(string) bool { return true }
	c := load(t, file, opt)
	opt.Awaited = nil
	opt.RequireDirector = false
	other := load(t, file, opt)
	if other.Warnings.Error() != c.Warnings.Error() {
		t.Errorf("a host that need not be a director: %v, want %v", other.Warnings, c.Warnings)
	}
	onePriority := strings.Replace(onMissingInterface, "{ lvs1 = 150, lvs2 = 100 }", "100", 1)
	other = loadText(t, onePriority, opt)
	if len(other.Warnings) > 0 {
		t.Errorf("a host that may be none: %v", other.Warnings)
	}
	opt.Node = "rs1"
	other = load(t, file, opt)
	if len(other.Warnings) > 0 {
		t.Errorf("a host that is none: %v", other.Warnings)
	}
	wanted := []string{
		`vrrp "edge" interface = "eth1": this host has no interface "eth1" now: haldir waits for it; if another node does have eth1, ` +
			`use this line on all nodes instead: interface = '{{ GetAllInterfaces | include "network" "192.0.2.0/24" | attr "name" }}' ` +
			`(allowed: lo, eth0, eth10; did you mean "eth0"?)`,
		`connection_sync.interface = "eth11": this host has no interface "eth11" now: haldir waits for it (allowed: lo, eth0, eth10; did you mean "eth10"?)`,
	}
	for i, want := range wanted {
		if len(c.Warnings) != 2 || !strings.HasSuffix(c.Warnings[i].Error(), want) {
			t.Fatalf("warnings\n%v\nwant %s", c.Warnings, want)
		}
	}
	for ifname, want := range map[string]bool{"eth1": true, "eth11": true, "eth0": false} {
		if c.Uses(ifname) != want {
			t.Errorf("Uses(%q) = %v", ifname, !want)
		}
	}
}

// On a host that has only lo, the warning of a missing interface suggests no other.
func TestMissingInterfaceWithoutAlternative(t *testing.T) {
	opt := testHost()
	opt.Awaited = func(string) bool { return true }
	opt.Interfaces = func() ([]string, error) { return []string{"lo"}, nil }
	c := loadText(t, continuityDoc, opt)
	want := `this host has no interface "eth0" now: haldir waits for it`
	if len(c.Warnings) != 1 || !strings.HasSuffix(c.Warnings[0].Error(), want) {
		t.Errorf("warnings\n%v\nwant %s", c.Warnings, want)
	}
}

func TestStatelessPicksAScheduler(t *testing.T) {
	tests := map[string]string{
		"stateless = true\n":                        "mh",
		"stateless = true\nscheduler = \"sh\"\n":    "sh",
		"stateless = false\nscheduler = \"wrr\"\n":  "wrr",
		"stateless = true\nforward = \"tun\"\n":     "mh",
		"load = \"always\"\nstateless = false\n":    "wlc",
		"load = \"always\"\nscheduler = \"wlc\"\n":  "wlc",
		"load = \"master\"\nforward = \"nat\"\n":    "wlc",
		"persistence = \"1s\"\nload = \"always\"\n": "wlc",
	}
	for keys, want := range tests {
		s := loadText(t, continuityDoc+keys, testHost()).Services[0]
		stateless := strings.Contains(keys, "stateless = true")
		always := strings.Contains(keys, "always")
		if s.Scheduler != want {
			t.Errorf("%q gives scheduler %s, want %s", keys, s.Scheduler, want)
		}
		if s.Stateless != stateless || s.LoadAlways != always {
			t.Errorf("%q gives stateless %v, load always %v", keys, s.Stateless, s.LoadAlways)
		}
	}
}
