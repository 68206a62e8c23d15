package desired

import (
	"errors"
	"maps"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestSelectFindsAMachineInAllServices(t *testing.T) {
	c := configtest.DualStack("lvs1")
	admin := config.Real{Address: c.Services[0].Real[0].Address, Port: 8080}
	c.Services = append(c.Services, config.Service{Name: "admin", Real: []config.Real{admin}})
	for addresses, want := range map[string]int{
		"192.0.2.11":                2,
		"192.0.2.11 192.0.2.11":     2,
		"192.0.2.11:8080":           1,
		"192.0.2.11 [2001:DB8::11]": 3,
		"192.0.2.11 192.0.2.99":     0,
		"":                          0,
	} {
		got, err := Select(c, api.MembersRequest{Addresses: strings.Fields(addresses)})
		if len(got) != want || errors.Is(err, api.ErrInvalid) != (want == 0) {
			t.Errorf("%q: %v, %v, want %d servers", addresses, got, err, want)
		}
	}
}

func TestSelectStaysInTheNamedService(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services = append(c.Services, config.Service{Name: "admin", Real: c.Services[0].Real})
	got, err := Select(c, api.MembersRequest{Service: "admin", Addresses: []string{"192.0.2.11"}})
	if err != nil || !maps.Equal(got, map[ServerName]bool{{"admin", "192.0.2.11"}: true}) {
		t.Errorf("got %v, %v, want only the server of admin", got, err)
	}
}

func TestSelectListsTheServersAfterATypo(t *testing.T) {
	_, err := Select(configtest.Pair("lvs1"), api.MembersRequest{Addresses: []string{"192.0.2.111"}})
	if err == nil || !strings.HasSuffix(err.Error(), "there are: 192.0.2.11, 192.0.2.12") {
		t.Errorf("got %v, want a list of the servers", err)
	}
}

func TestMemberShowsWhyItGetsNoClients(t *testing.T) {
	c := configtest.Pair("lvs1")
	falling := healthcheck.Verdict{Status: isUp, Falling: 1, Reason: healthcheck.ReasonTimeout, Checked: noon}
	in := Inputs{Config: c, Probes: NewProbes(c), Roles: master(), Health: healthOfWeb(falling, passing), Now: noon}
	in.Overrides = overridden(api.Override{What: api.OverrideDrain})
	got := in.Members(map[ServerName]bool{{"web", "192.0.2.11"}: true}, Compute(in).Table)[0].Member
	want := api.Member{
		Service:  "web",
		Listen:   "192.0.2.100:80",
		Real:     "192.0.2.11",
		Node:     "lvs1",
		Master:   true,
		Health:   api.HealthUp,
		Result:   string(healthcheck.ReasonTimeout),
		TakenOut: []string{"drain"},
		Idle:     true,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}

func TestPoolNeedsItsFirstServer(t *testing.T) {
	for _, c := range []struct {
		policy  config.Pool
		members []member
		needed  bool
	}{
		{config.Pool{Quorum: 1}, servers(isUp, isUp), false},
		{config.Pool{Quorum: 1}, servers(isUp, isDown), true},
		{config.Pool{Quorum: 1}, servers(isUp, isUnknown), true},
		{config.Pool{Quorum: 1}, servers(isDown, isDown), false},
		{config.Pool{Quorum: 2}, servers(isUp, isUp), true},
		{config.Pool{Quorum: 2}, servers(isUp, isDown), true},
		{config.Pool{Quorum: 2}, servers(isDown, isUp), false},
		{config.Pool{Quorum: 2, Hysteresis: 1}, servers(isUp, isUp), false},
		{config.Pool{Quorum: 1, Sorry: sorryServer}, servers(isUp), true},
		{config.Pool{Quorum: 1, Panic: 1}, servers(isUp, isDown), true},
		{config.Pool{Quorum: 1, Panic: 1}, servers(isDown, isDown), true},
		{config.Pool{Quorum: 1, Panic: 60}, servers(isDown, isUp), false},
	} {
		if got := needs(c.policy, c.members, []int{0}, QuorumMet, noon); got != c.needed {
			t.Errorf("%+v with %+v: needed is %v", c.members, c.policy, got)
		}
	}
}

func TestPassCountsFromTheStartOfTheLastCheck(t *testing.T) {
	const up = healthcheck.Up
	passed := healthcheck.Verdict{Status: up, Checked: noon, Duration: time.Second}
	targets := []healthcheck.Target{{ID: "passed"}, {ID: "other"}}
	for name, other := range map[string]healthcheck.Verdict{
		"just stopped": {Status: up, Checked: noon, Falling: 1},
		"still rising": {Status: healthcheck.Down, Checked: noon, Rising: 1},
		"remembered":   {Status: up, Checked: noon, Known: true},
		"inconclusive": {Status: up, Checked: noon, Reason: healthcheck.ReasonResources},
	} {
		health := map[string]healthcheck.Verdict{"passed": passed, "other": other}
		if began := passBegan(lastChecks("all", targets, health)); !began.IsZero() {
			t.Errorf("%s counts as a pass", name)
		}
		if began := passBegan(lastChecks("any", targets, health)); !began.Equal(noon.Add(-time.Second)) {
			t.Errorf("beside %s, the pass began at %v", name, began)
		}
	}
}

func TestVIPTestHoldsAServerBackOnlyIfAnotherAnswers(t *testing.T) {
	const up = healthcheck.Up
	passed := healthcheck.Verdict{Status: up, Checked: noon}
	failedOnce := healthcheck.Verdict{Status: up, Checked: noon, Reason: healthcheck.ReasonVIP, Falling: 1}
	down := healthcheck.Verdict{Status: healthcheck.Down, Checked: noon, Reason: healthcheck.ReasonVIP}
	timedOut := healthcheck.Verdict{Status: healthcheck.Down, Checked: noon, Reason: healthcheck.ReasonTimeout}
	moot := healthcheck.Verdict{Status: healthcheck.Unknown, Checked: noon}
	for name, c := range map[string]struct {
		own, other     healthcheck.Verdict
		passes, tested bool
	}{
		"it answers":             {passed, passed, true, true},
		"it has failed once":     {failedOnce, passed, false, false},
		"it is down":             {down, passed, false, false},
		"it is not tested yet":   {healthcheck.Verdict{}, passed, false, false},
		"it cannot be tested":    {moot, passed, true, true},
		"its test has timed out": {timedOut, passed, true, true},
		"no server answers":      {failedOnce, down, true, false},
	} {
		in := Inputs{Config: configtest.Pair("lvs1"), Now: noon}
		in.Probes = NewProbes(in.Config)
		in.Health = map[string]healthcheck.Verdict{
			configtest.Web1: passed, configtest.Web2: passed, web1AtVIP: c.own, web2AtVIP: c.other,
		}
		m := in.Members(map[ServerName]bool{{"web", "192.0.2.11"}: true}, nil)[0]
		if !c.passes && !strings.Contains(m.Result, string(c.own.Reason)) {
			t.Errorf("%s: the result is %q, want that of the test", name, m.Result)
		}
		if (m.Passed != nil) != c.passes || (m.TestedAtVIP != nil) != c.tested {
			t.Errorf("%s: %+v, want a pass: %v, with a test: %v", name, m.Member, c.passes, c.tested)
		}
	}
}
