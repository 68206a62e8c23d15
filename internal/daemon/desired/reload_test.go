package desired

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestLosses(t *testing.T) {
	lvs2 := Others{Able: []string{"lvs2"}, Behind: []string{"lvs2"}}
	unicast := func(c *config.Config) {
		c.VRRP[0].Peers = []netip.Addr{netip.MustParseAddr("192.0.2.1"), netip.MustParseAddr("192.0.2.2")}
	}
	twoMasters := []string{`virtual router "edge": two masters until this change is applied on lvs2 as well`}
	prefersBackup := func(c *config.Config) { c.VRRP[0].Priorities.ByNode["lvs2"] = 200 }
	emptyPool := map[string]string{"lvs2": "an empty pool"}
	tests := map[string]struct {
		node   string
		state  vrrp.State
		ceded  bool
		change func(*config.Config)
		others Others
		want   []string
	}{
		"a weight": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.Services[0].Real[0].Weight = 7 },
			others: lvs2,
			want:   nil,
		},
		"a server": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.Services[0].Real = c.Services[0].Real[1:] },
			others: lvs2,
			want:   []string{`real server 192.0.2.11 of service "web" is removed: open connections have 5m0s to end`},
		},
		"a server of a backup": {
			node:  "lvs2",
			state: vrrp.Backup,
			change: func(c *config.Config) {
				c.Services[0].Real = c.Services[0].Real[1:]
			},
			others: lvs2,
			want:   nil,
		},
		"a port": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.Services[0].Listen[0] = netip.MustParseAddrPort("192.0.2.100:81")
			},
			others: lvs2,
			want:   []string{`service "web" no longer listens on 192.0.2.100:80: open connections have 5m0s to end`},
		},
		"a service": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.Services = nil },
			want:   []string{`service "web" is removed: open connections have 5m0s to end`},
		},
		"an address": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.VRRP[0].Addresses = nil },
			want:   []string{"address 192.0.2.100 is removed: this node no longer answers for it"},
		},
		"the router of a backup": {
			node:   "lvs1",
			state:  vrrp.Backup,
			change: func(c *config.Config) { c.VRRP = nil },
			others: lvs2,
		},
		"signed adverts in one step": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.VRRP[0].HMAC = "permissive" },
			others: lvs2,
			want: []string{
				twoMasters[0] + ` (remedy: reload all nodes with hmac = "receive", then with hmac = "permissive")`,
			},
		},
		"another router ID": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: func(c *config.Config) { c.VRRP[0].RouterID = 52 },
			others: lvs2,
			want:   twoMasters,
		},
		"another router ID, which the other one has": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.VRRP[0].RouterID = 52
			},
			others: Others{Able: lvs2.Able},
			want:   []string{`virtual router "edge": this node hands over its addresses`},
		},
		"different router ID, and no node takes over": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.VRRP[0].RouterID = 52
			},
			others: Others{},
			want:   []string{`virtual router "edge": no node holds its addresses for 3.414s, until this node is master again`},
		},
		"unicast": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: unicast,
			others: lvs2,
			want:   twoMasters,
		},
		"unicast on a backup": {
			node:   "lvs1",
			state:  vrrp.Backup,
			change: unicast,
			others: lvs2,
			want:   twoMasters,
		},
		"unicast in maintenance": {
			node:   "lvs1",
			state:  vrrp.Init,
			change: unicast,
			others: lvs2,
			want:   nil,
		},
		"unicast, without another node": {
			node:   "lvs1",
			state:  vrrp.Master,
			change: unicast,
			others: Others{},
			want:   nil,
		},
		"no priority, without another node": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.VRRP[0].Priority = 0
			},
			others: Others{},
			want:   []string{`virtual router "edge": this node gives up its addresses, and no other node can take over`},
		},
		"the same order": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs1"] = 101
			},
			others: lvs2,
			want:   nil,
		},
		"equal priorities": {
			node:  "lvs2",
			state: vrrp.Backup,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs2"] = 150
			},
			others: lvs2,
			want:   nil,
		},
		"a backup that is better": {
			node:  "lvs2",
			state: vrrp.Backup,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs2"] = 200
			},
			others: lvs2,
			want:   []string{`virtual router "edge": this node gets the highest priority and takes over`},
		},
		"a worse backup beside a healthy master": {
			node:   "lvs2",
			state:  vrrp.Backup,
			change: prefersBackup,
			others: Others{Worse: emptyPool, HealthyMaster: true},
			want: []string{
				`virtual router "edge": this node gets the highest priority, but does not take over yet`,
				`virtual router "edge": an empty pool`,
			},
		},
		"a worse backup beside any other master": {
			node:   "lvs2",
			state:  vrrp.Backup,
			change: prefersBackup,
			others: Others{Worse: emptyPool},
			want: []string{
				`virtual router "edge": this node gets the highest priority and takes over`,
				`virtual router "edge": an empty pool`,
			},
		},
		"a backup that was already the best": {
			node:  "lvs1",
			state: vrrp.Backup,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs1"] = 250
			},
			others: lvs2,
			want:   []string{`virtual router "edge": this node gets a higher priority and may take over`},
		},
		"the best backup has handed over on request": {
			node:   "lvs1",
			state:  vrrp.Backup,
			ceded:  true,
			change: func(c *config.Config) { c.VRRP[0].Priorities.ByNode["lvs1"] = 250 },
		},
		"a new owner needs no preemption": {
			node:  "lvs1",
			state: vrrp.Master,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs2"] = vrrp.OwnerPriority
				c.VRRP[0].Preempt = false
			},
			want: []string{`virtual router "edge": lvs2 gets the highest priority and takes over`},
		},
		"a better backup without preemption": {
			node:  "lvs2",
			state: vrrp.Backup,
			change: func(c *config.Config) {
				c.VRRP[0].Priorities.ByNode["lvs2"] = 200
				c.VRRP[0].Preempt = false
			},
			others: lvs2,
			want:   nil,
		},
	}
	for name, c := range tests {
		old := configtest.Pair(c.node)
		next := configtest.Pair(c.node)
		old.Services[0].Pool.Drain = 5 * time.Minute
		next.Services[0].Pool.Drain = 5 * time.Minute
		c.change(next)
		roles := edgeRole(Role{State: c.state, Ceded: c.ceded})
		got, _ := Losses(old, next, roles, map[string]Others{"edge": c.others})
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// Each step of the introduction of signed adverts is possible while the other node is still at the previous one.
func TestSignedAdvertsAreIntroducedInSteps(t *testing.T) {
	modes := []vrrp.HMACMode{"", vrrp.HMACReceive, vrrp.HMACPermissive, vrrp.HMACEnforce}
	type change struct{ from, to vrrp.HMACMode }
	stepsOf := map[change]string{
		{"", vrrp.HMACPermissive}:            `reload all nodes with hmac = "receive", then with hmac = "permissive"`,
		{"", vrrp.HMACEnforce}:               `reload all nodes with hmac = "receive", then with hmac = "permissive", then with hmac = "enforce"`,
		{vrrp.HMACReceive, vrrp.HMACEnforce}: `reload all nodes with hmac = "permissive", then with hmac = "enforce"`,
		{vrrp.HMACPermissive, ""}:            `reload all nodes with hmac = "receive", then without hmac`,
		{vrrp.HMACEnforce, ""}:               `reload all nodes with hmac = "permissive", then with hmac = "receive", then without hmac`,
		{vrrp.HMACEnforce, vrrp.HMACReceive}: `reload all nodes with hmac = "permissive", then with hmac = "receive"`,
	}
	for i, old := range modes {
		for k, next := range modes {
			a := configtest.Pair("lvs1")
			b := configtest.Pair("lvs1")
			a.VRRP[0].HMAC = string(old)
			b.VRRP[0].HMAC = string(next)
			deaf := AdvertMismatches(a, b)
			isDeaf := len(deaf) > 0
			distance := max(i-k, k-i)
			skips := distance > 1
			if isDeaf != skips {
				t.Errorf("from %q to %q: the nodes ignore each other: %+v, want %v", old, next, deaf, skips)
			}
			steps := ""
			if isDeaf {
				steps = deaf[0].Steps
			}
			want := stepsOf[change{from: old, to: next}]
			if steps != want {
				t.Errorf("from %q to %q: %q, want %q", old, next, steps, want)
			}
			b.VRRP[0].RouterID++
			if deaf := AdvertMismatches(a, b); len(deaf) != 1 || deaf[0].Steps != "" {
				t.Errorf("from %q to %q with another router ID: %+v, want no steps, which would not help",
					old, next, deaf)
			}
		}
	}
}

// The address moves to a virtual router of which the other node is master.
func TestLossesNameTheNodeToReloadFirst(t *testing.T) {
	moved := netip.MustParsePrefix("192.0.2.101/24")
	const edge, back = 0, 1 // indexes in Config.VRRP
	withAddressIn := func(router int) *config.Config {
		c := configtest.Pair("lvs1")
		second := c.VRRP[edge]
		second.Name = "back"
		second.RouterID = 52
		second.Addresses = []netip.Prefix{netip.MustParsePrefix("192.0.2.110/24")}
		c.VRRP = append(c.VRRP, second)
		c.VRRP[router].Addresses = append(c.VRRP[router].Addresses, moved)
		return c
	}
	old := withAddressIn(edge)
	next := withAddressIn(back)
	roles := map[string]Role{"edge": {State: vrrp.Master}, "back": {State: vrrp.Backup}}
	behind := Others{Able: []string{"lvs2"}, Behind: []string{"lvs2"}}
	want := []string{`address 192.0.2.101 moves to virtual router "back", of which this node is not master: ` +
		`no node answers for it until this change is applied on lvs2 as well (remedy: reload there first)`}
	got, first := Losses(old, next, roles, map[string]Others{"back": behind})
	if !slices.Equal(got, want) || !slices.Equal(first, behind.Behind) {
		t.Errorf("losses %q, first %q, want %q", got, first, want)
	}
	if got, _ := Losses(old, next, roles, nil); len(got) != 0 {
		t.Errorf("losses %q, want none: lvs2 has the change already", got)
	}
	roles["back"] = asMaster
	if got, _ := Losses(old, next, roles, map[string]Others{"back": behind}); len(got) != 0 {
		t.Errorf("losses %q, want none: this node is master of both", got)
	}
}

func TestLossesNameTheUnitThatStops(t *testing.T) {
	old := configtest.Pair("lvs1")
	old.VRRP[0].Units = []string{"dnsmasq.service", "haproxy.service"}
	next := configtest.Pair("lvs1")
	next.VRRP[0].Units = []string{"haproxy.service"}
	want := []string{"dnsmasq.service is stopped, because no virtual router of this node has it any more"}
	if got, _ := Losses(old, next, master(), nil); !slices.Equal(got, want) {
		t.Errorf("losses %q, want %q", got, want)
	}
}

// RFC 3768, section 7.1: version 2 discards an advert with a different interval.
func TestNewIntervalSeparatesOnlyItsBlockOfVersion2(t *testing.T) {
	withInterval := func(interval time.Duration) *config.Config {
		return &config.Config{VRRP: []config.VRRP{
			{Name: "version 2", RouterID: 1, Version: 2, Interval: interval},
			{Name: "version 3", RouterID: 2, Version: 3, Interval: interval},
			{Name: "unchanged", RouterID: 3, Version: 2, Interval: time.Second},
		}}
	}
	got := AdvertMismatches(withInterval(time.Second), withInterval(2*time.Second))
	if len(got) != 1 || got[0].Block != "version 2" {
		t.Errorf("got %+v, want only the changed block of version 2", got)
	}
}

func TestReloadThatCausesTwoMastersIsRefused(t *testing.T) {
	lvs2 := []string{"lvs2"}
	for name, test := range map[string]struct {
		others Others
		backup string // the node that the remedy puts into maintenance; empty if the reload is allowed
	}{
		"on the master":          {Others{Able: lvs2, Behind: lvs2, WouldSplit: lvs2, Master: true}, "lvs2"},
		"on the backup":          {Others{Able: lvs2, Behind: lvs2, WouldSplit: lvs2}, "lvs1"},
		"no node would split":    {Others{Able: lvs2, Behind: lvs2}, ""},
		"a third node has begun": {Others{Able: []string{"lvs2", "lvs3"}, Behind: lvs2, WouldSplit: lvs2}, ""},
	} {
		next := configtest.Pair("lvs1")
		next.VRRP[0].RouterID++
		got := Splits(configtest.Pair("lvs1"), next, map[string]Others{"edge": test.others})
		refused := len(got) > 0
		if refused != (test.backup != "") {
			t.Errorf("%s: refused: %v", name, refused)
		}
		want := "the new router_id (remedy: on " + test.backup + ", run haldir maintenance on;"
		if refused && !strings.Contains(got[0].Message, want) {
			t.Errorf("%s: %q lacks %q", name, got[0].Message, want)
		}
	}
}

func TestOnlyChangesOfTheElectionConcernTheSpeaker(t *testing.T) {
	for name, test := range map[string]struct {
		change func(*config.Config)
		same   bool
	}{
		"a service":       {func(c *config.Config) { c.Services = nil }, true},
		"a priority":      {func(c *config.Config) { c.VRRP[0].Priority++ }, false},
		"a password file": {func(c *config.Config) { c.Secrets = secret.Values{"PLACEHOLDER": "new"} }, false},
		"a group":         {func(c *config.Config) { c.SyncGroups = []config.SyncGroup{{Name: "both"}} }, false},
	} {
		next := configtest.Pair("lvs1")
		test.change(next)
		if got := SameRouters(configtest.Pair("lvs1"), next); got != test.same {
			t.Errorf("%s: the routers are the same: %v, want %v", name, got, test.same)
		}
	}
}
