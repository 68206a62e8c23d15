package desired

import (
	"maps"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func ids(p *Probes) []string {
	var names []string
	for _, t := range p.Targets {
		names = append(names, t.ID)
	}
	return names
}

func TestServicesThatCheckTheSameShareOneTarget(t *testing.T) {
	c := configtest.Pair("lvs1")
	second := c.Services[0]
	second.Name = "web-again"
	second.Listen = []netip.AddrPort{netip.MustParseAddrPort("192.0.2.100:80")}
	c.Services = append(c.Services, second)
	p := NewProbes(c)
	want := []string{configtest.Web1, configtest.Web2}
	if got := ids(p); !slices.Equal(got, want) {
		t.Errorf("targets %q, want %q", got, want)
	}
	want = []string{"web", "web-again"}
	if got := p.Users[configtest.Web1]; !slices.Equal(got, want) {
		t.Errorf("users of %s: %q, want %q", configtest.Web1, got, want)
	}

	c.Services[1].Checks = []config.Check{c.Services[0].Checks[0]}
	c.Services[1].Checks[0].Fall = 9
	want = []string{configtest.Web1, configtest.Web2, configtest.Web1 + " #2", configtest.Web2 + " #2"}
	if got := ids(NewProbes(c)); !slices.Equal(got, want) {
		t.Errorf("with another fall: targets %q, want %q", got, want)
	}
}

func TestAPingIsOneForAllListeners(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Listen = append(c.Services[0].Listen, netip.MustParseAddrPort("192.0.2.100:443"))
	c.Services[0].Checks = []config.Check{{Type: "ping", Every: time.Second, Timeout: time.Second, Rise: 1, Fall: 1}}
	p := NewProbes(c)
	want := []string{"ping 192.0.2.11", "ping 192.0.2.12"}
	if got := ids(p); !slices.Equal(got, want) {
		t.Errorf("targets %q, want %q", got, want)
	}
	for _, target := range p.Targets {
		if err := target.Validate(); err != nil {
			t.Errorf("%s: %v", target.ID, err)
		}
	}
}

func TestAllOrAnyOfSeveralChecks(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Real = s.Real[:1]
	s.Checks = append(s.Checks, config.Check{Type: "ping", Every: time.Second, Timeout: time.Second, Rise: 1, Fall: 1})
	tests := []struct {
		healthy   string
		tcp, ping healthcheck.Status
		in        bool
	}{
		{healthy: "all", tcp: "up", ping: "up", in: true},
		{healthy: "all", tcp: "up", ping: "down", in: false},
		{healthy: "all", tcp: "up", ping: "", in: false},
		{healthy: "all", tcp: "down", ping: "up", in: false},
		{healthy: "any", tcp: "up", ping: "down", in: true},
		{healthy: "any", tcp: "", ping: "up", in: true},
		{healthy: "any", tcp: "down", ping: "down", in: false},
		{healthy: "any", tcp: "", ping: "", in: false},
	}
	for _, test := range tests {
		s.HealthyWhen = test.healthy
		health := map[string]healthcheck.Verdict{
			configtest.Web1:   {Status: test.tcp},
			"ping 192.0.2.11": {Status: test.ping},
		}
		got := Compute(Inputs{Config: c, Roles: master(), Health: health})
		in := len(got.Table[0].Dests) == 1
		if in != test.in {
			t.Errorf("%s of tcp %q and ping %q: in the pool %v, want %v",
				test.healthy, test.tcp, test.ping, in, test.in)
		}
	}
}

func TestARealServersOwnCheckCountsInsteadOfTheServices(t *testing.T) {
	c := configtest.Pair("lvs1")
	own := c.Services[0].Checks[0]
	own.Address = netip.MustParseAddr("198.51.100.9")
	own.Port = 81
	c.Services[0].Real[0].Checks = []config.Check{own}
	const probe = "tcp 198.51.100.9:81"
	want := []string{probe, configtest.Web2}
	if got := ids(NewProbes(c)); !slices.Equal(got, want) {
		t.Errorf("targets %q, want %q", got, want)
	}
	got := Compute(Inputs{Config: c, Roles: master(), Health: up(probe, configtest.Web1)})
	server := onlyDest(t, got.Table)
	if server.Key.Address != c.Services[0].Real[0].Address {
		t.Errorf("pool %+v, want the first real server", got.Table[0].Dests)
	}
}

func TestVerdictSurvivesChangedOptions(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services = append(c.Services, c.Services[0])
	c.Services[1].Name = "again"
	c.Services[1].Checks = []config.Check{c.Services[0].Checks[0]}
	c.Services[1].Checks[0].Options = healthcheck.Encode(healthcheck.TCP{Expect: healthcheck.Hex("x")})
	health := up(configtest.Web1)
	for _, target := range NewProbes(c).Targets {
		v, ok := KnownVerdict(target, health)
		first := target.Address.Addr() == netip.MustParseAddr("192.0.2.11")
		if ok != first {
			t.Errorf("%s: a verdict is known: %v, want %v", target.ID, ok, first)
		}
		isUp := v.ID == target.ID && v.Status == healthcheck.Up
		if first && !isUp {
			t.Errorf("%s: known verdict %+v, want up under this ID", target.ID, v)
		}
	}
}

// TestVerdictSurvivesOldScriptID: earlier releases had the arguments of a script in the ID of its check.
func TestVerdictSurvivesOldScriptID(t *testing.T) {
	target := healthcheck.Target{ID: "track script /usr/lib/haldir/uplink *** #09373b3a"}
	health := up(
		"track script /usr/lib/haldir/uplink --fast #09373b3a",
		"track script /usr/lib/haldir/uplink --slow #00000001",
	)
	v, ok := KnownVerdict(target, health)
	if !ok || v.ID != target.ID || v.Status != healthcheck.Up {
		t.Errorf("known verdict %+v (%v), want that of the earlier ID", v, ok)
	}
	delete(health, "track script /usr/lib/haldir/uplink --fast #09373b3a")
	if v, ok := KnownVerdict(target, health); ok {
		t.Errorf("the verdict of a different script is used: %+v", v)
	}
}

func TestUncheckedServerServesBesideACheckedOne(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Real[0].Checks = s.Checks
	s.Checks = nil
	if got := onlyDest(t, Compute(Inputs{Config: c, Roles: master()}).Table); got.Key != dest("12") {
		t.Errorf("%v serves before the first check, want the unchecked server", got.Key)
	}
}

func TestCheckGetsItsSecret(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Secrets = secret.Values{"PLACEHOLDER": "s3cret"}
	c.Services[0].Checks[0].Options = `{"send":"PLACEHOLDER"}`
	if got := NewProbes(c).Targets[0]; got.Options != `{"send":"s3cret"}` || !got.Secret {
		t.Errorf("got %+v, want the secret in its options", got)
	}
}

// After a reload, the removed version of a service may still serve beside the new one.
func TestEachVersionOfAServiceHasItsOwnChecks(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services = append(c.Services, c.Services[0])
	c.Services[1].Checks = []config.Check{{Type: "ping"}}
	p := NewProbes(c)
	for i, want := range []string{configtest.Web1, "ping 192.0.2.11"} {
		s := &c.Services[i]
		if got := p.TargetsAt(s, 0, s.Listen[0])[0].ID; got != want {
			t.Errorf("version %d has the check %q, want %q", i, got, want)
		}
	}
}

func TestChecksOfAServerAreFoundByItsAddress(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Listen = append(c.Services[0].Listen, netip.MustParseAddrPort("192.0.2.100:443"))
	c.Services[0].Checks[0].Port = 80
	for address, want := range map[string][]string{
		"192.0.2.11:0":  {configtest.Web1, web1AtVIP, "dr 192.0.2.100:443 to 192.0.2.11:443"},
		"192.0.2.11:80": {configtest.Web1, web1AtVIP},
		"192.0.2.99:80": nil,
	} {
		targets := NewProbes(c).TargetsOfAddress(c, netip.MustParseAddrPort(address))
		if got := ids(&Probes{Targets: targets}); !slices.Equal(got, want) {
			t.Errorf("%s: %q, want %q", address, got, want)
		}
	}
}

func TestDrainedServerIsNotInUse(t *testing.T) {
	c := configtest.Pair("lvs1")
	got := NewProbes(c).OfServersInUse(c, overridden(api.Override{What: "drain"}))
	if !maps.Equal(got, map[string]bool{configtest.Web2: true, web2AtVIP: true}) {
		t.Errorf("got %v, want the checks of the second server", got)
	}
}
