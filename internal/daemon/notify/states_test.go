package notify

import (
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestHookStateOfRole(t *testing.T) {
	tests := []struct {
		role desired.Role
		want State // empty if hooks are not notified
	}{
		{desired.Role{}, ""},
		{desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterDown}, Master},
		{desired.Role{State: vrrp.Backup, Reason: vrrp.ReasonStart}, Backup},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonStart}, ""},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonWaiting}, ""},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonLinkDown}, Fault},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonNotLeader}, Backup},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonTracker}, Fault},
		{desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonTracker}, Fault},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonSuccessor}, ""},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonHandoverTimeout}, ""},
		{desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonShutdown}, Stop},
		{desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonMaintenance}, Stop},
		{desired.Role{State: vrrp.Leaving, Reason: vrrp.ReasonHandover}, ""},
		{desired.Role{State: vrrp.Init, Reason: vrrp.ReasonRemoved}, Stop},
	}
	for _, test := range tests {
		if got := hookState(test.role); got != test.want {
			t.Errorf("%v (%s): %q, want %q", test.role.State, test.role.Reason, got, test.want)
		}
	}
}

func TestHooksFollowConfiguration(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Notify = &config.Notify{
		User:    "ops",
		Timeout: time.Minute,
		On: map[string]config.NotifyHook{
			"master": {Command: []string{"/page"}, URL: "https://one.example.org/x"},
			"any":    {URL: "https://two.example.org/y"},
			"stop":   {Command: []string{"/stop", "now"}},
		},
	}
	one := Hook{
		Command: []string{"/page"},
		URL:     "https://one.example.org/x",
		User:    "ops",
		Timeout: time.Minute,
	}
	two := Hook{URL: "https://two.example.org/y", Words: true, User: "ops", Timeout: time.Minute}
	stop := Hook{Command: []string{"/stop", "now"}, User: "ops", Timeout: time.Minute}
	want := map[Subject]Hooks{
		{Name: "edge"}: {Master: {one, two}, Backup: {two}, Fault: {two}, Stop: {stop, two}},
	}
	if diff := cmp.Diff(want, hooksOf(c)); diff != "" {
		t.Errorf("-want +got:\n%s", diff)
	}
	c.VRRP[0].Priority = 0
	if got := hooksOf(c); len(got) != 0 {
		t.Errorf("a node that has no part in the router has hooks: %v", got)
	}
}

func TestStateOfAGroup(t *testing.T) {
	master := desired.Role{State: vrrp.Master}
	backup := desired.Role{State: vrrp.Backup}
	fault := desired.Role{State: vrrp.Init, Reason: vrrp.ReasonLinkDown}
	tests := []struct {
		members []desired.Role
		want    State
	}{
		{nil, ""},
		{[]desired.Role{master}, Master},
		{[]desired.Role{master, master}, Master},
		{[]desired.Role{backup, backup}, Backup},
		{[]desired.Role{master, backup}, ""}, // the second one will follow
		{[]desired.Role{fault, master}, Fault},
		{[]desired.Role{backup, {State: vrrp.Init, Reason: vrrp.ReasonSuccessor}}, ""},
		{[]desired.Role{{State: vrrp.Leaving, Reason: vrrp.ReasonShutdown}, master}, Stop},
	}
	for _, test := range tests {
		if got := groupState(test.members); got != test.want {
			t.Errorf("%+v: %q, want %q", test.members, got, test.want)
		}
	}
}
