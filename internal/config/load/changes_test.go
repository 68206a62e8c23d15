package load

import (
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
)

const changing = `
[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
routes = ["default via 192.0.2.1 dev eth0 table 100"]
[[vrrp.track]]
file = "/run/ok"
[[vrrp.track]]
[vrrp.track.check]
type = "http"
port = 8080
path = "/ready/t0ken"
[vrrp.notify]
master = { command = ["/bin/page", "t0ken"], url = "https://t0ken" }
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
check = { type = "http", path = "/t0ken", headers = { Cookie = "t0ken" } }
[[service.real]]
address = "192.0.2.11"
[[service.real]]
address = "192.0.2.12"
`

// Each difference has one line, with the keys of the file and without secrets.
func TestChangesUseTheKeysOfTheFile(t *testing.T) {
	load := func(t *testing.T, text string) *config.Config {
		t.Helper()
		c, err := Texts([]config.Text{{Name: "haldir.toml", Text: text}}, Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		return c
	}
	const edge, web = `virtual router "edge"`, `service "web"`
	tests := map[string]struct {
		old, next string
		want      []string
	}{
		"nothing": {
			old:  `name = "edge"`,
			next: `name = "edge" # a comment`,
			want: nil,
		},
		"an address": {
			old:  `["192.0.2.100/24"]`,
			next: `["192.0.2.100/24", "192.0.2.101/24"]`,
			want: []string{edge + ": addresses: + 192.0.2.101/24"},
		},
		"a priority": {
			old:  `lvs1 = 150`,
			next: `lvs1 = 160`,
			want: []string{edge + ": priority of lvs1: 150 -> 160"},
		},
		"one priority": {
			old:  `{ lvs1 = 150, lvs2 = 100 }`,
			next: `90`,
			want: []string{edge + ": priority: lvs1 = 150, lvs2 = 100 -> 90"},
		},
		"a node": {
			old:  `, lvs2 = 100`,
			next: `, lvs2 = 100, lvs3 = 50`,
			want: []string{edge + ": priority of lvs3: none -> 50"},
		},
		"a default": {
			old:  `router_id = 51`,
			next: "router_id = 51\npreempt_delay = \"1m\"",
			want: []string{edge + ": preempt_delay: 0s -> 1m"},
		},
		"a table": {
			old:  `[[vrrp.track]]`,
			next: "[vrrp.garp]\nburst = 3\n[[vrrp.track]]",
			want: []string{edge + ": garp burst: 5 -> 3"},
		},
		"a route": {
			old:  `dev eth0 table 100`,
			next: `dev eth0 table 101`,
			want: []string{
				edge + ": routes: + default via 192.0.2.1 dev eth0 table 101",
				edge + ": routes: - default via 192.0.2.1 dev eth0 table 100",
			},
		},
		"a tracker": {
			old:  `file = "/run/ok"`,
			next: "file = \"/run/ok\"\nweight = -60",
			want: []string{edge + ": tracker file /run/ok: weight: none -> -60"},
		},
		"another tracker": {
			old:  `/run/ok`,
			next: `/run/fine`,
			want: []string{edge + ": tracker file /run/fine added", edge + ": tracker file /run/ok removed"},
		},
		"a tracked check": {
			old:  `/ready/t0ken`,
			next: `/ready/t0ken2`,
			want: []string{edge + ": tracker http 127.0.0.1:8080/***: check path: ***, changed"},
		},
		"a hook": {
			old:  `"/bin/page", "t0ken"`,
			next: `"/bin/page", "other"`,
			want: []string{edge + ": notify master command: /bin/page ***, changed"},
		},
		"a new hook": {
			old:  `[vrrp.notify]`,
			next: "[vrrp.notify]\nfault = [\"/bin/page\", \"t0ken\"]",
			want: []string{edge + ": notify fault command: none -> /bin/page ***"},
		},
		"a path of a check": {
			old:  `path = "/t0ken"`,
			next: `path = "/t0ken2"`,
			want: []string{web + ": check: path: ***, changed"},
		},
		"headers": {
			old:  `, headers = { Cookie = "t0ken" }`,
			next: ``,
			want: []string{web + ": check: headers: *** -> none"},
		},
		"no check": {
			old:  `check = {`,
			next: "#",
			want: []string{
				web + ": on_failure: drain (default) -> remove",
				web + ": panic: 1% (default) -> 0%",
				web + ": check removed",
			},
		},
		"a word": {
			old:  `listen =`,
			next: "load = \"always\"\nlisten =",
			want: []string{web + ": load: master -> always"},
		},
		"a weight": {
			old:  `address = "192.0.2.11"`,
			next: "address = \"192.0.2.11\"\nweight = 7",
			want: []string{web + ": real server 192.0.2.11: weight: 1 -> 7"},
		},
		"a server": {
			old:  `"192.0.2.12"`,
			next: `"192.0.2.13"`,
			want: []string{web + ": real server 192.0.2.13 added", web + ": real server 192.0.2.12 removed"},
		},
		"the API": {
			old:  "[[vrrp]]",
			next: "[api]\nlisten = \"127.0.0.1:9512\"\n[[vrrp]]",
			want: []string{"api: listen: none -> 127.0.0.1:9512"},
		},
		"timeouts": {
			old:  "[[vrrp]]",
			next: "[ipvs.timeouts]\ntcp = \"1m\"\n[[vrrp]]",
			want: []string{"ipvs timeouts: tcp: 0s -> 1m"},
		},
		"synchronisation": {
			old:  "[[vrrp]]",
			next: "[connection_sync]\ninterface = \"eth1\"\nid = 5\n[[vrrp]]",
			want: []string{"connection_sync added"},
		},
		"a password": {
			old:  `router_id = 51`,
			next: "router_id = 51\nversion = 2\nauthentication = \"t0ken\"",
			want: []string{edge + ": version: 3 -> 2", edge + ": authentication: none -> ***"},
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			changed := strings.Replace(changing, c.old, c.next, 1)
			got := Changes(load(t, changing), load(t, changed))
			if !slices.Equal(got, c.want) {
				t.Errorf("%q, want %q", got, c.want)
			}
		})
	}
}

// The order of the attributes may change.
func TestRoutesAndRulesKeepTheirFormInChanges(t *testing.T) {
	routes := []string{
		"default via 192.0.2.1 dev eth0 src 192.0.2.100 table 100 metric 5 onlink",
		"blackhole 198.51.100.0/24",
	}
	for _, text := range routes {
		if r, prob := parseRoute(text); prob.message != "" || r.Text() != text {
			t.Errorf("%q %v, want %q", r.Text(), prob, text)
		}
	}
	const text = "from 192.0.2.100/32 to 198.51.100.0/24 iif eth0 fwmark 0x7 lookup 100 priority 1000"
	if r, prob := parseRule(text); prob.message != "" || r.Text() != text {
		t.Errorf("%q %v, want %q", r.Text(), prob, text)
	}
}

// TestNoDifferenceIsLeftOut changes each field of a configuration. Operators rely on a reload that reports no
// changes.
func TestNoDifferenceIsLeftOut(t *testing.T) {
	// These fields are derived from others, or have no effect in this file.
	idle := []string{
		"VRRP.ForProxy", "VRRP.Track.OfProxy", // they follow from Proxy

		"VRRP.LeaderStays", "VRRP.Group", "VRRP.Priority", "VRRP.Attributes",
		"Services.VRRP", "Services.Single", "Services.Marked", "Services.Real.Redirects", "Services.Attributes.Tunnel",
		"VRRP.Track.UpDelay", "VRRP.Track.DownDelay", "VRRP.Track.Address", "VRRP.Track.Check.Type",
		"VRRP.Track.Check.EveryDoubt", "VRRP.Track.Check.EveryDown",
		"VRRP.Track.Check.EverySteady", "VRRP.Track.Check.FlapDamping",
	}
	load := func() *config.Config {
		text := changing + "[connection_sync]\ninterface = \"eth1\"\nid = 5\n"
		c, err := Texts([]config.Text{{Name: "haldir.toml", Text: text}}, Options{Node: "lvs1"})
		if err != nil {
			t.Fatal(err)
		}
		c.SyncGroups = []config.SyncGroup{{Name: "all", Members: []string{"edge"}}}
		return c
	}
	// vary changes the value that field selects in a new configuration. If the value has parts, it varies each of them.
	var vary func(name string, field func(*config.Config) reflect.Value)
	vary = func(name string, field func(*config.Config) reflect.Value) {
		next := load()
		v := field(next)
		set := func(value any) { v.Set(reflect.ValueOf(value)) }
		switch {
		case slices.Contains(idle, name):
			return
		case v.Type() == reflect.TypeFor[netip.Addr]():
			set(netip.MustParseAddr("192.0.2.77"))
		case v.Type() == reflect.TypeFor[netip.AddrPort]():
			set(netip.MustParseAddrPort("192.0.2.77:77"))
		case v.Type() == reflect.TypeFor[netip.Prefix]():
			set(netip.MustParsePrefix("192.0.2.77/32"))
		case v.Type() == reflect.TypeFor[healthcheck.Options]():
			v.SetString(`{"path":"/other"}`)
		case v.Kind() == reflect.String:
			v.SetString("other")
		case v.Kind() == reflect.Bool:
			v.SetBool(!v.Bool())
		case v.CanInt():
			v.SetInt(v.Int() + int64(time.Second))
		case v.CanUint():
			v.SetUint(v.Uint() + 1)
		case v.Kind() == reflect.Struct:
			for i := range v.NumField() {
				path := name + "." + v.Type().Field(i).Name
				vary(path, func(c *config.Config) reflect.Value { return field(c).Field(i) })
			}
			return
		case v.Kind() == reflect.Pointer && !v.IsNil():
			vary(name, func(c *config.Config) reflect.Value { return field(c).Elem() })
			return
		case v.Kind() == reflect.Slice && v.Len() > 0:
			vary(name, func(c *config.Config) reflect.Value { return field(c).Index(0) })
			return
		case v.Kind() == reflect.Slice:
			element := reflect.Zero(v.Type().Elem())
			v.Set(reflect.Append(v, element))
		default:
			return
		}
		original := load()
		if changes := Changes(original, next); len(changes) == 0 {
			t.Errorf("another %s is no change", name)
		}
	}
	parts := []string{
		"Node", "VRRP", "SyncGroups", "Services", "Sync", "Timeouts", "KeepQuiescentTemplates", "API", "MarkBase",
	}
	for _, part := range parts {
		vary(part, func(c *config.Config) reflect.Value {
			return reflect.ValueOf(c).Elem().FieldByName(part)
		})
	}
}
