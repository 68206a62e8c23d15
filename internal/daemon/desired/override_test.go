package desired

import (
	"errors"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// severalPorts is a NAT service with two real servers on one address.
func severalPorts() *config.Config {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Forward = "nat"
	s.Real = []config.Real{
		{Address: netip.MustParseAddr("10.0.0.1"), Port: 81, Weight: 1},
		{Address: netip.MustParseAddr("10.0.0.1"), Port: 82, Weight: 1},
		{Address: netip.MustParseAddr("10.0.0.2"), Port: 81, Weight: 1},
		{Address: netip.MustParseAddr("10.0.0.3"), Weight: 1},
		{Address: netip.MustParseAddr("2001:db8::11"), Weight: 1},
	}
	return c
}

func TestRealServersAreFoundAsPeopleNameThem(t *testing.T) {
	c := severalPorts()
	tests := map[string]string{
		"10.0.0.1:82": "10.0.0.1:82",
		"10.0.0.2":    "10.0.0.2:81",
		"10.0.0.3":    "10.0.0.3",
		"10.0.0.3:80": "10.0.0.3", // as the status shows it

		"2001:DB8::11":        "2001:db8::11",
		"[2001:db8:0::11]":    "2001:db8::11",
		"[2001:DB8::0011]:80": "2001:db8::11",
		"10.0.0.1":            `service "web" has several real servers 10.0.0.1; name one of: 10.0.0.1:81, 10.0.0.1:82, 10.0.0.2:81, 10.0.0.3, 2001:db8::11`,
		"10.0.0.3:81":         `service "web" has no real server 10.0.0.3:81; it has: `,
		"10.0.0.2:80":         `service "web" has no real server 10.0.0.2:80; it has: `,
		"web1":                `service "web" has no real server web1; it has: `,
		"":                    `service "web" has no real server ; it has: `,
	}
	for name, want := range tests {
		_, real, err := FindReal(c, "web", name)
		got := real.String()
		if err == nil && got != want {
			t.Errorf("%q is %s, want %s", name, got, want)
		}
		if err != nil && !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%q: %v, want %s", name, err, want)
		}
	}
	_, _, err := FindReal(c, "mail", "10.0.0.3")
	if !errors.Is(err, api.ErrInvalid) || err.Error() != `there is no service "mail"; there are: web` {
		t.Errorf("a service that is not there: %v", err)
	}
}

func TestServerWithoutAPortIsFoundBesideOneWithAPort(t *testing.T) {
	c := severalPorts()
	c.Services[0].Real[1].Port = 0
	if _, real, err := FindReal(c, "web", "10.0.0.1"); err != nil || real.Port != 0 {
		t.Errorf("got %v, %v, want the server without a port", real, err)
	}
}

func TestOrders(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Pool.Drain = time.Minute
	var all Overrides
	const changes, changesNothing = true, false
	give := func(wantChange bool, order api.Order) {
		t.Helper()
		order.Service = "web"
		order.Real = "192.0.2.11"
		next, changed, err := all.Obey(c, order, "alice", noon)
		if err != nil || changed != wantChange {
			t.Errorf("%s: changed %v, %v; want %v", order.Action, changed, err, wantChange)
		}
		all, _ = next.Split()
	}
	want := func(list ...api.Override) {
		t.Helper()
		if got := all.Of("web", c.Services[0].Real[0]); !reflect.DeepEqual(got, list) {
			t.Errorf("overrides %+v, want %+v", got, list)
		}
		if other := all.Of("web", c.Services[0].Real[1]); other != nil {
			t.Errorf("the other server has %+v", other)
		}
	}
	drain := api.Override{
		What:   "drain",
		By:     "alice",
		At:     noon,
		Reason: "disk",
		Until:  noon.Add(time.Minute),
	}
	weight := api.Override{What: "weight", Weight: 7, By: "alice", At: noon}

	give(changesNothing, api.Order{Action: "undrain"})
	give(changes, api.Order{Action: "drain", Reason: "disk"})
	want(drain)
	give(changes, api.Order{Action: "weight", Weight: 7})
	want(drain, weight)
	give(changes, api.Order{Action: "drain", Timeout: api.MillisecondsOf(-time.Second)})
	want(weight, api.Override{What: "drain", By: "alice", At: noon})
	give(changes, api.Order{Action: "undrain"})
	want(weight)
	give(changes, api.Order{Action: "disable"})
	want(weight, api.Override{What: "disable", By: "alice", At: noon})
	give(changes, api.Order{Action: "configured"})
	give(changes, api.Order{Action: "enable"})
	give(changesNothing, api.Order{Action: "enable"})
	if len(all) != 0 {
		t.Errorf("left over: %+v", all)
	}
}

func TestOrdersThatAreWrongChangeNothing(t *testing.T) {
	c := configtest.Pair("lvs1")
	all := Overrides{{Service: "web", Real: "192.0.2.11", What: "disable"}}
	tests := map[string]api.Order{
		"there is no service": {Service: "mail", Real: "192.0.2.11", Action: "drain"},
		"has no real server":  {Service: "web", Real: "192.0.2.13", Action: "drain"},
		"unknown action":      {Service: "web", Real: "192.0.2.11", Action: "destroy"},
		"out of range":        {Service: "web", Real: "192.0.2.11", Action: "weight", Weight: 65536},
	}
	for name, order := range tests {
		next, changed, err := all.Obey(c, order, "", noon)
		if err == nil || !strings.Contains(err.Error(), name) {
			t.Errorf("error %v, want %q", err, name)
		}
		if changed || len(next) != 1 {
			t.Errorf("%s: changed %v to %+v", name, changed, next)
		}
	}
}

func TestOverridesOfUnconfiguredServersAreDropped(t *testing.T) {
	disabled := api.Override{What: "disable", By: "alice"}
	all := Overrides{
		{Service: "web", Real: "192.0.2.11", Override: disabled},
		{Service: "web", Real: "192.0.2.13", Override: disabled},
		{Service: "mail", Real: "192.0.2.11", Override: disabled},
		{Service: "web", Real: "192.0.2.12:80", Override: disabled},
	}
	kept, dropped := all.DropUnconfigured(configtest.Pair("lvs1"))
	if len(kept) != 1 || kept[0].Real != "192.0.2.11" || len(dropped) != 3 {
		t.Fatalf("kept %+v, dropped %q", kept, dropped)
	}
	want := `removed the override "disabled" of real server 192.0.2.13 of service "web", set by alice: this real server is no longer configured`
	if dropped[0] != want {
		t.Errorf("got %q, want %q", dropped[0], want)
	}
}

func TestDrainEnds(t *testing.T) {
	c := configtest.Pair("lvs1")
	key := DestKey(c.Services[0].Real[0], c.Services[0].Listen[0])
	read := func(dests ...ipvsctl.LiveDest) KernelReading {
		return KernelReading{Live: liveWeb(dests...), OK: true}
	}
	weight0 := ipvsctl.Dest{Key: key}
	weight1 := ipvsctl.Dest{Key: key, Weight: 1}
	idle := read(ipvsctl.LiveDest{Dest: weight0})
	active := read(ipvsctl.LiveDest{Dest: weight0, ActiveConns: 1})
	closing := read(ipvsctl.LiveDest{Dest: weight0, InactiveConns: 1})
	busy := read(ipvsctl.LiveDest{Dest: weight0, ActiveConns: 2, InactiveConns: 3})
	cut := read()
	cut.Before = cut.Before.After(busy.Live, noon)
	weighted := read(ipvsctl.LiveDest{Dest: weight1})
	tests := map[string]struct {
		reading KernelReading
		roles   map[string]Role
		after   time.Duration
		ended   bool
		left    uint32
	}{
		"connections left":          {reading: active, roles: master(), after: time.Second},
		"closing connections left":  {reading: closing, roles: master(), after: time.Second},
		"weight 0 is not there yet": {reading: weighted, roles: master(), after: time.Second},
		"none left":                 {reading: idle, roles: master(), after: time.Second, ended: true},
		"no entry":                  {reading: read(), roles: master(), after: time.Second, ended: true},
		"cut by a failed check":     {reading: cut, roles: master(), after: time.Second, ended: true, left: 2},
		"no service":                {reading: KernelReading{OK: true}, roles: master(), after: time.Second},
		"nothing was read":          {roles: master(), after: time.Second},
		"no role":                   {reading: idle, after: time.Second},
		"deadline":                  {reading: busy, roles: master(), after: time.Minute, ended: true, left: 2},
		"deadline without a role":   {reading: busy, after: time.Minute, ended: true},
		"deadline without reading":  {roles: master(), after: time.Minute, ended: true},
	}
	for name, test := range tests {
		drain := api.Override{What: "drain", At: noon, Until: noon.Add(time.Minute)}
		all := Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
		now := noon.Add(test.after)
		next, changed := all.EndDrains(c, test.reading, test.roles, now)
		o := next[0]
		ended := !o.Ended.IsZero()
		if changed != test.ended || ended != test.ended {
			t.Errorf("%s: changed %v to %+v, want an end: %v", name, changed, o, test.ended)
		}
		if o.Left != test.left {
			t.Errorf("%s: %d connections left, want %d", name, o.Left, test.left)
		}
		if !all[0].Ended.IsZero() {
			t.Errorf("%s: what held before was changed", name)
		}
	}
}

func TestOrdersHoldForServersThatAreNotChecked(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.Services[0].Checks = nil
	all := Overrides{{Service: "web", Real: "192.0.2.12", What: "disable"}}
	state := Compute(Inputs{Config: c, Roles: master(), Overrides: all, Now: noon})
	if d := state.Table[0].Dests; len(d) != 1 {
		t.Errorf("destinations %+v, want only the other server", d)
	}
}

func TestDrainedServersLeaveTheTableWhenTheDrainEnds(t *testing.T) {
	health := up(configtest.Web1, configtest.Web2)
	in := Inputs{Config: configtest.Pair("lvs1"), Roles: master(), Health: health, Now: noon}
	weights := func() map[string]uint32 {
		out := make(map[string]uint32)
		state := Compute(in)
		for _, d := range state.Table[0].Dests {
			out[d.Key.Address.String()] = d.Weight
		}
		return out
	}
	tests := []struct {
		override api.Override
		want     map[string]uint32
	}{
		{api.Override{What: "drain"}, map[string]uint32{"192.0.2.11": 1, "192.0.2.12": 0}},
		{api.Override{What: "drain", Ended: noon}, map[string]uint32{"192.0.2.11": 1}},
		{api.Override{What: "disable"}, map[string]uint32{"192.0.2.11": 1}},
		{api.Override{What: "weight", Weight: 9}, map[string]uint32{"192.0.2.11": 1, "192.0.2.12": 9}},
	}
	for _, test := range tests {
		in.Overrides = Overrides{{Service: "web", Real: "192.0.2.12", Override: test.override}}
		if got := weights(); !reflect.DeepEqual(got, test.want) {
			t.Errorf("%s: weights %v, want %v", test.override, got, test.want)
		}
	}
}

func TestOrderLeavesThoseOfOtherServers(t *testing.T) {
	first := overridden(api.Override{What: "disable"})
	second := api.Order{Service: "web", Real: "192.0.2.12", Action: "disable"}
	if got, _, err := first.Obey(configtest.Pair("lvs1"), second, "alice", noon); err != nil || len(got) != 2 {
		t.Errorf("got %+v, %v, want both servers disabled", got, err)
	}
}

func TestEndedDrainNeitherBeginsNorEndsAgain(t *testing.T) {
	c := configtest.Pair("lvs1")
	ended := overridden(api.Override{What: "drain", Until: noon, Ended: noon, Left: 3})
	later := noon.Add(time.Hour)
	again := api.Order{Service: "web", Real: "192.0.2.11", Action: "drain"}
	if got, changed, err := ended.Obey(c, again, "alice", later); changed || err != nil {
		t.Errorf("after a second order: %+v, %v", got, err)
	}
	if got, changed := ended.EndDrains(c, KernelReading{Live: liveWeb(), OK: true}, master(), later); changed {
		t.Errorf("after a further reading: %+v", got)
	}
}

func TestOnlyAnOrderThatEndsAnOverrideIsARevocation(t *testing.T) {
	for action, want := range map[string]int{"undrain": 1, "enable": 1, "configured": 1, "drain": 0} {
		order := api.Order{Service: "web", Real: "192.0.2.11", Action: action}
		if got := Revocation(configtest.Pair("lvs1"), order, "alice", noon); len(got) != want {
			t.Errorf("%s: %+v, want %d records", action, got, want)
		}
	}
}
