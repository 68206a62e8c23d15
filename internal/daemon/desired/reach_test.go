package desired

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/vipprobe"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// The IDs of the tests at the virtual address in configtest.Pair.
const (
	web1AtVIP = "dr 192.0.2.100:80 to 192.0.2.11:80"
	web2AtVIP = "dr 192.0.2.100:80 to 192.0.2.12:80"
)

var lacksVIP = healthcheck.Verdict{Status: healthcheck.Down, Reason: healthcheck.ReasonVIP, Since: noon}

func TestChecksAtTheVirtualAddress(t *testing.T) {
	tests := map[string]struct {
		change func(*config.Config)
		want   int
	}{
		"dr":                          {func(c *config.Config) {}, 2},
		"tun":                         {func(c *config.Config) { c.Services[0].Forward = "tun" }, 2},
		"nat needs no address there":  {func(c *config.Config) { c.Services[0].Forward = "nat" }, 0},
		"its checks go there already": {func(c *config.Config) { c.Services[0].Checks[0].ThroughVIP = true }, 0},
		"nothing is checked":          {func(c *config.Config) { c.Services[0].Checks = nil }, 0},
		"by firewall mark":            {func(c *config.Config) { c.Services[0].FWMark = 7 }, 0},
		"a redirect of TCP":           {func(c *config.Config) { c.Services[0].Redirect = true }, 2},
		"a redirect of UDP": {func(c *config.Config) {
			c.Services[0].Redirect = true
			c.Services[0].Protocol = "udp"
		}, 0},
		"all ports": {func(c *config.Config) {
			c.Services[0].Listen[0] = netip.MustParseAddrPort("192.0.2.100:0")
		}, 0},
		"a tunnel to the other family": {func(c *config.Config) {
			c.Services[0].Forward = "tun"
			c.Services[0].Listen[0] = configtest.Listen6
		}, 0},
	}
	for name, c := range tests {
		cfg := configtest.Pair("lvs1")
		c.change(cfg)
		p := NewProbes(cfg)
		if len(p.VIPProbes) != c.want {
			t.Errorf("%s: %d servers are asked, want %d", name, len(p.VIPProbes), c.want)
		}
		for _, q := range p.VIPProbes {
			if !p.Has(q.ID) || !p.IsVIPProbe[q.ID] || q.Address != cfg.Services[0].Listen[0] {
				t.Errorf("%s: %+v", name, q)
			}
		}
	}
}

func TestTUNServerIsTestedThroughItsTunnel(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Forward = forwarding.TUN
	c.Services[0].Attributes.Tunnel = config.Tunnel{Type: "gue", Port: 6080}
	want := vipprobe.Way{Tunnel: "gue", Port: 6080}.Options()
	if got := NewProbes(c).VIPProbes[0].Options; got != want {
		t.Errorf("the options are %s, want %s", got, want)
	}
}

func TestServerWithoutTheVirtualAddressLeavesOnlyIfAnotherServes(t *testing.T) {
	timedOut := healthcheck.Verdict{Status: isDown, Reason: healthcheck.ReasonTimeout}
	for name, test := range map[string]struct {
		change func(*Inputs)
		leaves bool
	}{
		"the other answers":       {func(*Inputs) {}, true},
		"its test only times out": {func(in *Inputs) { in.Health[web1AtVIP] = timedOut }, false},
		"the other lacks it too":  {func(in *Inputs) { in.Health[web2AtVIP] = lacksVIP }, false},
		"the other is down":       {func(in *Inputs) { in.Health[configtest.Web2] = failing }, false},
		"the other has weight 0":  {func(in *Inputs) { in.Config.Services[0].Real[1].Weight = 0 }, false},
	} {
		in := Inputs{Config: configtest.Pair("lvs1"), Health: up(configtest.Web1, configtest.Web2, web2AtVIP)}
		in.Health[web1AtVIP] = lacksVIP
		test.change(&in)
		got := Compute(in).Pools[configtest.WebKey].Entries[0]
		if got.In == test.leaves || got.FailsAtVIP != test.leaves {
			t.Errorf("%s: %+v, want it to leave: %v", name, got, test.leaves)
		}
	}
}

func TestPoolIsUnreachedUnlessClientsGetThrough(t *testing.T) {
	for name, test := range map[string]struct {
		role       Role
		lastClient time.Time
		state      api.PoolState
		unserved   []string
	}{
		"a client before the failure": {asMaster, noon.Add(-time.Second), api.PoolUnreached, []string{"web"}},
		"a client after the failure":  {asMaster, noon.Add(time.Second), api.PoolOK, nil},
		"on a backup":                 {asBackup, time.Time{}, api.PoolUnreached, nil},
	} {
		in := Inputs{Config: configtest.Pair("lvs1"), Roles: edgeRole(test.role), Health: healthOfWeb(passing, passing)}
		in.Health[web1AtVIP] = lacksVIP
		in.Health[web2AtVIP] = lacksVIP
		in.Completed = map[ipvsctl.ServiceKey]time.Time{configtest.WebKey: test.lastClient}
		pools := Compute(in).Pools
		if got := pools[configtest.WebKey].State; got != test.state {
			t.Errorf("%s: the pool is %s, want %s", name, got, test.state)
		}
		if got := Unserved(in.Config, pools, in.Roles); !slices.Equal(got, test.unserved) {
			t.Errorf("%s: unserved %q, want %q", name, got, test.unserved)
		}
	}
}

func TestNodeThatMayHaveTheServiceLoadedIsNotTestedAtTheVIP(t *testing.T) {
	c := configtest.Pair("lvs1")
	node := c.Services[0].Real[0].Address
	tests := map[string]struct {
		role      Role
		directors []netip.Addr
		tested    bool
	}{
		"on a backup":               {Role{State: vrrp.Backup}, []netip.Addr{node}, false},
		"a master without messages": {Role{State: vrrp.Backup, Master: node}, nil, false},
		"on a new master":           {Role{State: vrrp.Master, Since: noon}, []netip.Addr{node}, false},
		"on a master":               {Role{State: vrrp.Master, Since: noon.Add(-time.Minute)}, []netip.Addr{node}, true},
	}
	for name, test := range tests {
		in := Inputs{Config: c, Probes: NewProbes(c), Roles: edgeRole(test.role), Directors: test.directors, Now: noon}
		probes := in.Probes.Without(in.Untestable())
		sent := slices.ContainsFunc(probes.VIPProbes, func(t healthcheck.Target) bool { return t.ID == web1AtVIP })
		counts := probes.ReachOf(&c.Services[0], 0, c.Services[0].Listen[0]) != ""
		if sent != test.tested || counts != test.tested || !probes.Has(web2AtVIP) {
			t.Errorf("%s: the test is sent: %v, counts: %v; all tests: %v", name, sent, counts, probes.VIPProbes)
		}
	}
}

func TestNodeThatIsARealServerTestsNoneAtTheVIPUntilItKnowsItsRole(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.OwnServers = []netip.Addr{c.Services[0].Real[0].Address}
	for decided, want := range map[bool]int{false: 2, true: 0} {
		in := Inputs{Config: c, Probes: NewProbes(c), Roles: edgeRole(Role{State: vrrp.Backup, Decided: decided})}
		if got := in.Untestable(); len(got) != want {
			t.Errorf("decided: %v, it skips %v", decided, got)
		}
	}
}
