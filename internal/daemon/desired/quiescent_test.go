package desired

import (
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestOnlyTheSettingTurnsOffExpireQuiescentTemplate(t *testing.T) {
	for keep, value := range map[bool]string{false: "1", true: "0"} {
		c := configtest.Pair("lvs1")
		c.KeepQuiescentTemplates = keep
		c.Services[0].Persistence = time.Hour
		c.Services[0].Real[0].Weight = 0
		want := netif.Sysctl{Path: "net/ipv4/vs/expire_quiescent_template", Value: value}
		if got := Sysctls(c); !slices.Contains(got, want) {
			t.Errorf("keeping templates: %t: %v lacks %v", keep, got, want)
		}
	}
}

func TestDrainWaitsForPersistentClientsThatStay(t *testing.T) {
	tests := map[string]struct {
		keep        bool
		persistence time.Duration
		templates   uint32
		after       time.Duration
		ended       bool
	}{
		"a client is between two connections": {keep: true, persistence: time.Hour, templates: 1},
		"its persistence has expired":         {keep: true, persistence: time.Hour, ended: true},
		"the timeout": {
			keep: true, persistence: time.Hour, templates: 1, after: time.Minute, ended: true,
		},
		"the default":                      {persistence: time.Hour, templates: 1, ended: true},
		"a reload has removed persistence": {keep: true, templates: 1, ended: true},
	}
	drain := api.Override{What: api.OverrideDrain, At: noon, Until: noon.Add(time.Minute)}
	all := Overrides{{Service: "web", Real: "192.0.2.11", Override: drain}}
	for name, test := range tests {
		c := configtest.Pair("lvs1")
		c.KeepQuiescentTemplates = test.keep
		c.Services[0].Persistence = test.persistence
		dest := ipvsctl.LiveDest{PersistentConns: test.templates}
		dest.Key = DestKey(c.Services[0].Real[0], c.Services[0].Listen[0])
		live := ipvsctl.LiveTable{{Service: ipvsctl.Service{Key: configtest.WebKey}, Dests: []ipvsctl.LiveDest{dest}}}
		next, ended := all.EndDrains(c, KernelReading{Live: live, OK: true}, master(), noon.Add(test.after))
		if ended != test.ended || next[0].Left != 0 {
			t.Errorf("%s: %+v, want an end: %t", name, next[0], test.ended)
		}
	}
}
