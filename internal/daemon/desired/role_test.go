package desired

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// TestRoleNext passes events to roles, each some time after the previous one.
func TestRoleNext(t *testing.T) {
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	peer := netip.MustParseAddr("192.0.2.1")
	type step struct {
		after time.Duration
		event RoleEvent
		// The expected role after the event.
		state          vrrp.State
		holds, decided bool
	}
	to := func(from, to vrrp.State, reason vrrp.Reason) RoleEvent {
		transition := &vrrp.Transition{From: from, To: to, Reason: reason, MasterInterval: time.Second}
		return RoleEvent{Held: true, Transition: transition}
	}
	known := to(vrrp.Init, vrrp.Backup, vrrp.ReasonStart)
	known.Transition.Master = peer
	announced := RoleEvent{Announced: start} // replaced by the time of the step
	master := step{0, to(vrrp.Backup, vrrp.Master, vrrp.ReasonMasterDown), vrrp.Master, true, true}
	lost := func(reason vrrp.Reason, holds bool) []step {
		return []step{master, {time.Hour, to(vrrp.Master, vrrp.Backup, reason), vrrp.Backup, holds, true}}
	}
	stopping := RoleEvent{Units: true} // until units have stopped
	cutOff := func(reason vrrp.Reason, holds bool, then ...step) []step {
		e := to(vrrp.Master, vrrp.Init, reason)
		e.Units = true
		return append([]step{master, {time.Hour, e, vrrp.Init, holds, true}}, then...)
	}
	returned := to(vrrp.Init, vrrp.Backup, vrrp.ReasonLinkUp)
	returned.Units = true
	never := to(vrrp.Master, vrrp.Backup, vrrp.ReasonHigherPriority)
	never.Held = false
	const tick = time.Nanosecond
	tests := map[string]struct {
		vmac  bool
		steps []step
	}{
		"a backup without a master waits for its own election": {steps: []step{
			{0, to(vrrp.Init, vrrp.Backup, vrrp.ReasonStart), vrrp.Backup, false, false},
			{3 * time.Second, RoleEvent{}, vrrp.Backup, false, false},
			{3 * time.Second, RoleEvent{}, vrrp.Backup, false, true},
		}},
		"a backup that knows the master": {steps: []step{{0, known, vrrp.Backup, false, true}}},

		// The node keeps the addresses only if a running master will announce them.
		"keeps: successor":          {steps: lost(vrrp.ReasonSuccessor, true)},
		"keeps: higher priority":    {steps: lost(vrrp.ReasonHigherPriority, true)},
		"keeps: higher address":     {steps: lost(vrrp.ReasonHigherAddress, true)},
		"keeps: stalled":            {steps: lost(vrrp.ReasonStalled, true)},
		"loses: link down":          {steps: lost(vrrp.ReasonLinkDown, false)},
		"loses: no successor":       {steps: lost(vrrp.ReasonHandoverTimeout, false)},
		"loses: no source":          {steps: lost(vrrp.ReasonNoSource, false)},
		"loses: stalled, moved MAC": {vmac: true, steps: lost(vrrp.ReasonStalled, false)},
		"loses: never had them":     {steps: []step{master, {0, never, vrrp.Backup, false, true}}},
		"loses: announced while this node was silent": {steps: []step{
			master,
			{
				after: time.Hour,
				event: RoleEvent{
					Held:       true,
					Announced:  start.Add(time.Hour),
					Transition: to(vrrp.Master, vrrp.Backup, vrrp.ReasonStalled).Transition,
				},
				state:   vrrp.Backup,
				holds:   false,
				decided: true,
			},
		}},

		"units stop": {steps: cutOff(vrrp.ReasonLinkDown, true,
			step{time.Second, stopping, vrrp.Init, true, true},
			step{0, RoleEvent{}, vrrp.Init, false, true})},
		"units do not stop": {steps: cutOff(vrrp.ReasonLinkDown, true,
			step{MoveTimeout - tick, stopping, vrrp.Init, true, true},
			step{tick, stopping, vrrp.Init, false, true})},
		"units stop while the link returns": {steps: cutOff(vrrp.ReasonLinkDown, true,
			step{time.Second, returned, vrrp.Backup, false, true})},
		"units stop, a new master announces": {steps: cutOff(vrrp.ReasonNoSource, true,
			step{time.Second, RoleEvent{Units: true, Announced: start}, vrrp.Init, true, true},
			step{longestLinger, stopping, vrrp.Init, false, true})},
		"units stop while the link returns, without a source": {steps: cutOff(vrrp.ReasonLinkDown, true,
			step{time.Second, RoleEvent{Units: true, LinkUp: true}, vrrp.Init, false, true})},
		"units stop, moved MAC": {vmac: true, steps: cutOff(vrrp.ReasonLinkDown, false)},

		"nobody announces": {steps: append(lost(vrrp.ReasonHigherPriority, true),
			step{ReleaseTimeout - tick, RoleEvent{}, vrrp.Backup, true, true},
			step{tick, RoleEvent{}, vrrp.Backup, false, true})},
		"announced once": {steps: append(lost(vrrp.ReasonHigherPriority, true),
			step{100 * time.Millisecond, announced, vrrp.Backup, true, true},
			step{longestLinger - tick, RoleEvent{}, vrrp.Backup, true, true},
			step{tick, RoleEvent{}, vrrp.Backup, false, true})},
		"announced twice": {steps: append(lost(vrrp.ReasonHigherPriority, true),
			step{0, announced, vrrp.Backup, true, true},
			step{Linger - tick, announced, vrrp.Backup, true, true},
			step{tick, announced, vrrp.Backup, false, true})},
		"announced after a stall": {steps: append(lost(vrrp.ReasonStalled, true),
			step{0, announced, vrrp.Backup, true, true},
			step{Linger, RoleEvent{}, vrrp.Backup, false, true})},
		"announced during the handover": {
			vmac: true,
			steps: []step{
				master,
				{0, to(vrrp.Master, vrrp.Leaving, vrrp.ReasonHandover), vrrp.Leaving, true, true},
				{0, announced, vrrp.Leaving, true, true},
				{mutedLinger - tick, to(vrrp.Leaving, vrrp.Backup, vrrp.ReasonSuccessor), vrrp.Backup, true, true},
				{tick, announced, vrrp.Backup, false, true},
			},
		},
		"announced long before the end of the handover": {steps: []step{
			master,
			{0, to(vrrp.Master, vrrp.Leaving, vrrp.ReasonHandover), vrrp.Leaving, true, true},
			{0, announced, vrrp.Leaving, true, true},
			{longestLinger, to(vrrp.Leaving, vrrp.Backup, vrrp.ReasonSuccessor), vrrp.Backup, false, true},
		}},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			v := &configtest.Pair("lvs1").VRRP[0]
			now := start
			role := Role{}
			v.VMAC = test.vmac
			for i, s := range test.steps {
				now = now.Add(s.after)
				if s.event.Transition != nil {
					s.event.Transition.At = now
				} else if !s.event.Announced.IsZero() {
					s.event.Announced = now
				}
				role = role.Next(v, s.event, now)
				if role.State != s.state || role.Holds() != s.holds || role.Decided != s.decided {
					t.Fatalf("step %d: %v, has the addresses: %v, decided: %v; want %v, %v, %v",
						i, role.State, role.Holds(), role.Decided, s.state, s.holds, s.decided)
				}
				if due := role.Due(); !due.IsZero() && !due.After(now) {
					t.Errorf("step %d: due %v ago, and nothing happened", i, now.Sub(due))
				}
				again := role.Next(v, RoleEvent{Announced: s.event.Announced, Units: s.event.Units}, now)
				if again != role {
					t.Errorf("step %d: a call without an event changes %+v to %+v", i, role, again)
				}
			}
		})
	}
}

// TestMastershipContinues: neither a handover without a successor nor a restarted speaker ends a mastership.
func TestMastershipContinues(t *testing.T) {
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	v := &configtest.Pair("lvs1").VRRP[0]
	role := Role{}
	now := start
	steps := []struct {
		from, to                  vrrp.State
		reason                    vrrp.Reason
		since, epoch, masterSince time.Duration
		led                       time.Duration
	}{
		{vrrp.Backup, vrrp.Master, vrrp.ReasonMasterDown, 0, 0, 0, 0},
		{vrrp.Init, vrrp.Master, vrrp.ReasonResumed, 0, 0, 0, 0},
		{vrrp.Master, vrrp.Leaving, vrrp.ReasonHandover, 2 * time.Second, 2 * time.Second, 0, 0},
		{vrrp.Leaving, vrrp.Master, vrrp.ReasonHandoverTimeout, 3 * time.Second, 3 * time.Second, 0, 0},
		{vrrp.Master, vrrp.Master, vrrp.ReasonRival, 3 * time.Second, 4 * time.Second, 0, 0},
		{vrrp.Master, vrrp.Backup, vrrp.ReasonHigherPriority, 5 * time.Second, 5 * time.Second, -1, 5 * time.Second},
	}
	for _, step := range steps {
		transition := &vrrp.Transition{From: step.from, To: step.to, Reason: step.reason, At: now}
		role = role.Next(v, RoleEvent{Transition: transition}, now)
		masterSince := start.Add(step.masterSince)
		if step.masterSince < 0 {
			masterSince = time.Time{}
		}
		since := start.Add(step.since)
		epoch := start.Add(step.epoch)
		timesMatch := role.Since.Equal(since) && role.Epoch.Equal(epoch) && role.MasterSince.Equal(masterSince)
		if !timesMatch || role.Led != step.led {
			t.Errorf("after %q: %+v, want %+v", step.reason, role, step)
		}
		now = now.Add(time.Second)
	}
	if got := role.Next(v, RoleEvent{Reannounce: true}, now); got != role {
		t.Error("a backup has addresses to announce")
	}
}

// If the host still had the addresses when the link came up, other hosts may send to it. The new master learns from
// Led that it has to announce them again.
func TestLongFaultEndsAMastershipUnlessTheAddressesStay(t *testing.T) {
	v := &configtest.Pair("lvs1").VRRP[0]
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	for units, want := range map[bool]time.Duration{true: time.Hour, false: 0} {
		role, now := Role{}, start
		steps := []struct {
			after    time.Duration
			from, to vrrp.State
			reason   vrrp.Reason
		}{
			{0, vrrp.Backup, vrrp.Master, vrrp.ReasonMasterDown},
			{time.Hour, vrrp.Master, vrrp.Init, vrrp.ReasonLinkDown},
			{2 * shortFault, vrrp.Init, vrrp.Backup, vrrp.ReasonLinkUp},
		}
		for _, step := range steps {
			now = now.Add(step.after)
			reported := &vrrp.Transition{From: step.from, To: step.to, Reason: step.reason, At: now}
			role = role.Next(v, RoleEvent{Transition: reported, Held: true, Units: units}, now)
		}
		if role.Led != want {
			t.Errorf("units that stop: %v: the mastership lasted %v, want %v", units, role.Led, want)
		}
	}
}

// keepalived announces the addresses only directly after its first advert, which may be handled later.
func TestAnnouncementsMayOvertakeTheAdvert(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	v := &config.VRRP{Interval: time.Second}
	tests := map[time.Duration]time.Duration{
		5 * time.Millisecond: longestLinger,
		time.Second:          ReleaseTimeout,
	}
	for before, want := range tests {
		lost := &vrrp.Transition{From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority, At: now}
		event := RoleEvent{Transition: lost, Held: true, Announced: now.Add(-before)}
		role := Role{State: vrrp.Master, Decided: true}.Next(v, event, now)
		if got := role.Due().Sub(now); got != want {
			t.Errorf("announced %v earlier: the addresses stay for %v, want %v", before, got, want)
		}
	}
}
