package load

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/script"
)

func TestTrackValues(t *testing.T) {
	got := load(t, "testdata/good/track.toml", testHost())
	want := []config.Tracker{
		{Kind: "interface", Subject: "eth10", Weight: -60, DownDelay: 500 * time.Millisecond, UpDelay: 2 * time.Second},
		{
			Kind:    "script",
			Subject: "/usr/lib/haldir/uplink ***",
			Check: &config.Check{
				Type:    "exec",
				Every:   5 * time.Second,
				Timeout: 3 * time.Second,
				Rise:    3,
				Fall:    2,
				Options: `{"command":["/usr/lib/haldir/uplink","--fast"],"user":"daemon"}`,
			},
		},
		{
			Kind:    "file",
			Subject: "/run/haldir/serve",
			Check: &config.Check{
				Type:    "file",
				Every:   time.Second,
				Timeout: time.Second,
				Rise:    1,
				Fall:    1,
				Options: `{"path":"/run/haldir/serve","up_when":"present"}`,
			},
		},
		{
			Kind:    "file",
			Subject: "/etc/haldir/drain",
			Weight:  -254,
			Check: &config.Check{
				Type:    "file",
				Every:   time.Second,
				Timeout: time.Second,
				Rise:    1,
				Fall:    1,
				Options: `{"path":"/etc/haldir/drain","up_when":"absent"}`,
			},
		},
		{
			Kind:    "number",
			Subject: "/run/haldir/shift",
			Check: &config.Check{
				Type:    "number",
				Every:   time.Second,
				Timeout: time.Second,
				Rise:    1,
				Fall:    1,
				Options: `{"path":"/run/haldir/shift"}`,
			},
		},
		{
			Kind:    "process",
			Polled:  true,
			Subject: "named -u bind",
			Check: &config.Check{
				Type:    "process",
				Every:   200 * time.Millisecond,
				Timeout: 200 * time.Millisecond,
				Rise:    1,
				Fall:    1,
				Options: `{"name":"named","arguments":"-u bind","at_least":2}`,
			},
		},
		{
			Kind:    "ping",
			Subject: "192.0.2.254",
			Address: netip.MustParseAddr("192.0.2.254"),
			Check: &config.Check{
				Type:    "ping",
				Every:   time.Second,
				Timeout: time.Second,
				Rise:    2,
				Fall:    3,
			},
		},
		{
			Kind:    "arp",
			Subject: "2001:db8::1",
			Weight:  20,
			Address: netip.MustParseAddr("2001:db8::1"),
			Check: &config.Check{
				Type:    "arp",
				Every:   time.Second,
				Timeout: time.Second,
				Rise:    2,
				Fall:    3,
				Options: `{"interface":"eth10"}`,
			},
		},
		{Kind: "service", Subject: "web"},
	}
	if diff := cmp.Diff(want, got.VRRP[0].Track, cmpopts.EquateComparable(netip.Addr{})); diff != "" {
		t.Errorf("trackers differ (-want +got):\n%s", diff)
	}
	if len(got.Warnings) != 0 {
		t.Errorf("warnings: %v", got.Warnings)
	}
}

// Trackers share a check only if all its settings are equal.
func TestTrackersShareOnlyEqualChecks(t *testing.T) {
	ping := config.Tracker{
		Kind:    "ping",
		Subject: "192.0.2.254",
		Check:   &config.Check{Type: "ping", Every: time.Second},
	}
	weighted := ping
	weighted.Weight = -5
	slower := ping
	slower.Check = &config.Check{Type: "ping", Every: 2 * time.Second}
	if weighted.Target() != ping.Target() {
		t.Errorf("a weight changes the target from %q to %q", ping.Target(), weighted.Target())
	}
	if slower.Target() == ping.Target() {
		t.Errorf("a different interval keeps the target %q", ping.Target())
	}
	link := config.Tracker{Kind: "interface", Subject: "eth1"}
	if got := link.Target(); got != "" {
		t.Errorf("an interface has the check %q", got)
	}
}

// The name of a check contains its target, but masks parts that may be a secret.
func TestNamesOfTrackedChecks(t *testing.T) {
	tests := map[string]string{
		`{ port = 22 }`: "tcp 127.0.0.1:22",
		`{ type = "http", port = 6443, path = "/healthz" }`:                        "http 127.0.0.1:6443/healthz",
		`{ type = "http", port = 80 }`:                                             "http 127.0.0.1:80/",
		`{ type = "https", port = 443, path = "/api/v1/ready" }`:                   "https 127.0.0.1:443/api/v1/ready",
		`{ type = "http", port = 80, path = "/d41d8cd98f" }`:                       "http 127.0.0.1:80/***",
		`{ type = "http", port = 80, path = "/healthz?token=x" }`:                  "http 127.0.0.1:80/***",
		`{ type = "redis", port = 6379, address = "2001:db8::7" }`:                 "redis [2001:db8::7]:6379",
		`{ type = "ping", address = "192.0.2.254" }`:                               "ping 192.0.2.254",
		`{ type = "file", path = "/run/drained" }`:                                 "file /run/drained",
		`{ type = "exec", port = 80, command = ["/usr/lib/haldir/ask", "token"] }`: "exec 127.0.0.1:80 by /usr/lib/haldir/ask",
	}
	for check, want := range tests {
		text := withTracker("{ check = " + check + " }")
		c := loadText(t, text, testHost())
		if got := c.VRRP[0].Track[0].Name(); got != want {
			t.Errorf("%s is called %q, want %q", check, got, want)
		}
	}
}

// A program with different arguments is a different tracker, although the arguments are masked as secrets.
func TestTrackersWithDifferentSecretsAreDifferent(t *testing.T) {
	c := &config.Config{SyncGroups: []config.SyncGroup{{Name: "all", Members: []string{"a", "b"}}}}
	for _, name := range []string{"a", "b"} {
		options := healthcheck.Encode(healthcheck.Exec{Command: []string{"/uplink", name}, User: "nobody"})
		script := config.Tracker{
			Kind:    config.TrackScript,
			Subject: "/uplink ***",
			Check:   &config.Check{Type: "exec", Options: options},
		}
		c.VRRP = append(c.VRRP, config.VRRP{Name: name, Track: []config.Tracker{script}})
	}
	if got := c.Trackers(c.VRRP[0]); len(got) != 2 {
		t.Errorf("the group tracks %v, want two scripts", got)
	}
}

const tracked = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
addresses = ["192.0.2.100/24"]
track = [TRACKER]
`

// withTracker returns a configuration whose virtual router has this tracker.
func withTracker(tracker string) string { return strings.Replace(tracked, "TRACKER", tracker, 1) }

// If a tracker cannot work on this host, a director reports a fault and any other host a warning.
func TestTrackedThingsOfThisHost(t *testing.T) {
	unsafe := func(command []string, _ string) error {
		return errors.New(command[0] + ": others can change it")
	}
	tests := []struct {
		tracker         string
		director, other string // the expected messages; empty for none
		fault           bool
	}{
		{
			tracker:  `{ script = ["/tmp/x"] }`,
			director: "/tmp/x: others can change it",
			other:    "on this host: /tmp/x: others can change it",
			fault:    true,
		},
		{
			tracker:  `{ interface = "eth7" }`,
			director: `this host has no interface "eth7" now`,
			fault:    false,
		},
		{
			tracker:  `{ interface = "eth0" }`,
			director: "the router's own interface is always tracked",
			other:    "the router's own interface is always tracked",
			fault:    false,
		},
		{
			tracker:  `{ interface = "eth0", down_delay = "1s" }`,
			director: "always tracked, without down_delay",
			other:    "always tracked, without down_delay",
			fault:    false,
		},
	}
	for _, test := range tests {
		for _, director := range []bool{true, false} {
			opt := testHost()
			opt.Program = unsafe
			opt.RequireDirector = director
			c, err := tryLoadText(t, withTracker(test.tracker), opt)
			if err != nil {
				t.Fatal(err)
			}
			hasFault := len(c.Faults) > 0
			wantFault := director && test.fault
			if hasFault != wantFault {
				t.Errorf("%s, as director %v: %d faults", test.tracker, director, len(c.Faults))
			}
			want := test.other
			if director {
				want = test.director
			}
			all := append(c.Faults, c.Warnings...)
			if got := all.Error(); !matchesMessage(got, want) {
				t.Errorf("%s, as director %v: got %q, want %q", test.tracker, director, got, want)
			}
		}
	}
}

// Nothing checks the program of a tracker again before it runs, so a node does not start if another user can replace
// it. A running node continues.
func TestTrackerThatOthersCanReplace(t *testing.T) {
	opt := testHost()
	opt.RequireDirector = true
	opt.Program = func(command []string, _ string) error {
		return fmt.Errorf("%s: %w", command[0], script.ErrUnsafe)
	}
	file := writeTempFile(t, "a.toml", withTracker(`{ script = ["/tmp/x"] }`))
	_, err := Files(file, opt)
	if err == nil || !strings.Contains(err.Error(), "/tmp/x") {
		t.Errorf("at the start: %v, want an error", err)
	}
	opt.Known.Node = "lvs1"
	if c, err := Files(file, opt); err != nil || len(c.Faults) != 1 {
		t.Errorf("after a crash: %v, want only a fault", err)
	}
}
