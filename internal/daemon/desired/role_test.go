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
	const (
		holdsAddresses, holdsNothing = true, false
		decided, undecided           = true, false
	)
	transit := func(from, to vrrp.State, reason vrrp.Reason) RoleEvent {
		transition := &vrrp.Transition{From: from, To: to, Reason: reason, MasterInterval: time.Second}
		return RoleEvent{Held: true, Transition: transition}
	}
	masterKnown := transit(vrrp.Init, vrrp.Backup, vrrp.ReasonStart)
	masterKnown.Transition.Master = peer
	announced := RoleEvent{Announced: start} // replaced by the time of the step
	takeover := transit(vrrp.Backup, vrrp.Master, vrrp.ReasonMasterDown)
	master := step{0, takeover, vrrp.Master, holdsAddresses, decided}
	// lost returns the steps of a master that becomes backup.
	lost := func(reason vrrp.Reason, holds bool, then ...step) []step {
		e := transit(vrrp.Master, vrrp.Backup, reason)
		loss := step{time.Hour, e, vrrp.Backup, holds, decided}
		return append([]step{master, loss}, then...)
	}
	stopping := RoleEvent{Units: true} // until units have stopped
	// cutOff returns the steps of a master that can no longer advertise while its units run.
	cutOff := func(reason vrrp.Reason, holds bool, then ...step) []step {
		e := transit(vrrp.Master, vrrp.Init, reason)
		e.Units = true
		fault := step{time.Hour, e, vrrp.Init, holds, decided}
		return append([]step{master, fault}, then...)
	}
	returned := transit(vrrp.Init, vrrp.Backup, vrrp.ReasonLinkUp)
	returned.Units = true
	neverHeld := transit(vrrp.Master, vrrp.Backup, vrrp.ReasonHigherPriority)
	neverHeld.Held = false
	handover := transit(vrrp.Master, vrrp.Leaving, vrrp.ReasonHandover)
	successor := transit(vrrp.Leaving, vrrp.Backup, vrrp.ReasonSuccessor)
	const tick = time.Nanosecond
	tests := map[string]struct {
		vmac  bool
		steps []step
	}{
		"a backup without a master waits for its own election": {steps: []step{
			{0, transit(vrrp.Init, vrrp.Backup, vrrp.ReasonStart), vrrp.Backup, holdsNothing, undecided},
			{3 * time.Second, RoleEvent{}, vrrp.Backup, holdsNothing, undecided},
			{3 * time.Second, RoleEvent{}, vrrp.Backup, holdsNothing, decided},
		}},
		"asked to take the addresses from the cloud": {steps: []step{
			{0, RoleEvent{Asked: true}, vrrp.Init, holdsNothing, undecided},
			{0, masterKnown, vrrp.Backup, holdsNothing, decided},
			{0, RoleEvent{Asked: true}, vrrp.Backup, holdsAddresses, decided},
			{0, RoleEvent{}, vrrp.Backup, holdsNothing, decided},
		}},
		"a backup that stalls gains no addresses": {steps: []step{
			{0, masterKnown, vrrp.Backup, holdsNothing, decided},
			{0, transit(vrrp.Backup, vrrp.Backup, vrrp.ReasonStalled), vrrp.Backup, holdsNothing, decided},
		}},
		"a backup that knows the master": {steps: []step{{0, masterKnown, vrrp.Backup, holdsNothing, decided}}},

		// The node keeps the addresses only if a running master will announce them.
		"keeps: successor":          {steps: lost(vrrp.ReasonSuccessor, holdsAddresses)},
		"keeps: higher priority":    {steps: lost(vrrp.ReasonHigherPriority, holdsAddresses)},
		"keeps: higher address":     {steps: lost(vrrp.ReasonHigherAddress, holdsAddresses)},
		"keeps: stalled":            {steps: lost(vrrp.ReasonStalled, holdsAddresses)},
		"loses: link down":          {steps: lost(vrrp.ReasonLinkDown, holdsNothing)},
		"loses: no successor":       {steps: lost(vrrp.ReasonHandoverTimeout, holdsNothing)},
		"loses: no source":          {steps: lost(vrrp.ReasonNoSource, holdsNothing)},
		"loses: stalled, moved MAC": {vmac: true, steps: lost(vrrp.ReasonStalled, holdsNothing)},
		"loses: never had them":     {steps: []step{master, {0, neverHeld, vrrp.Backup, holdsNothing, decided}}},
		"loses: announced while this node was silent": {steps: []step{
			master,
			{
				after: time.Hour,
				event: RoleEvent{
					Held:       true,
					Announced:  start.Add(time.Hour),
					Transition: transit(vrrp.Master, vrrp.Backup, vrrp.ReasonStalled).Transition,
				},
				state:   vrrp.Backup,
				holds:   false,
				decided: true,
			},
		}},

		"units stop": {steps: cutOff(vrrp.ReasonLinkDown, holdsAddresses,
			step{time.Second, stopping, vrrp.Init, holdsAddresses, decided},
			step{0, RoleEvent{}, vrrp.Init, holdsNothing, decided})},
		"units do not stop": {steps: cutOff(vrrp.ReasonLinkDown, holdsAddresses,
			step{MoveTimeout - tick, stopping, vrrp.Init, holdsAddresses, decided},
			step{tick, stopping, vrrp.Init, holdsNothing, decided})},
		"units stop while the link returns": {steps: cutOff(vrrp.ReasonLinkDown, holdsAddresses,
			step{time.Second, returned, vrrp.Backup, holdsNothing, decided})},
		"units stop, a new master announces": {steps: cutOff(vrrp.ReasonNoSource, holdsAddresses,
			step{time.Second, RoleEvent{Units: true, Announced: start}, vrrp.Init, holdsAddresses, decided},
			step{longestReleaseDelay, stopping, vrrp.Init, holdsNothing, decided})},
		"units stop while the link returns, without a source": {steps: cutOff(vrrp.ReasonLinkDown, holdsAddresses,
			step{time.Second, RoleEvent{Units: true, LinkUp: true}, vrrp.Init, holdsNothing, decided})},
		"units stop while another node adds addresses": {steps: cutOff(vrrp.ReasonLinkDown, holdsAddresses,
			step{time.Second, RoleEvent{AddingAddresses: true}, vrrp.Init, holdsNothing, decided})},
		"units stop, moved MAC": {vmac: true, steps: cutOff(vrrp.ReasonLinkDown, holdsNothing)},

		"nobody announces": {steps: lost(vrrp.ReasonHigherPriority, holdsAddresses,
			step{ReleaseTimeout - tick, RoleEvent{}, vrrp.Backup, holdsAddresses, decided},
			step{tick, RoleEvent{}, vrrp.Backup, holdsNothing, decided})},
		"announced once": {steps: lost(vrrp.ReasonHigherPriority, holdsAddresses,
			step{100 * time.Millisecond, announced, vrrp.Backup, holdsAddresses, decided},
			step{longestReleaseDelay - tick, RoleEvent{}, vrrp.Backup, holdsAddresses, decided},
			step{tick, RoleEvent{}, vrrp.Backup, holdsNothing, decided})},
		"announced twice": {steps: lost(vrrp.ReasonHigherPriority, holdsAddresses,
			step{0, announced, vrrp.Backup, holdsAddresses, decided},
			step{ReleaseDelay - tick, announced, vrrp.Backup, holdsAddresses, decided},
			step{tick, announced, vrrp.Backup, holdsNothing, decided})},
		"announced twice, moved MAC": {vmac: true, steps: lost(vrrp.ReasonHigherPriority, holdsAddresses,
			step{0, announced, vrrp.Backup, holdsAddresses, decided},
			step{ReleaseDelay, announced, vrrp.Backup, holdsAddresses, decided})},
		"announced while the successor adds other addresses": {steps: lost(vrrp.ReasonHigherPriority, holdsAddresses,
			step{0, announced, vrrp.Backup, holdsAddresses, decided},
			step{longestReleaseDelay, RoleEvent{AddingAddresses: true}, vrrp.Backup, holdsNothing, decided})},
		"announced before and after the end of the handover": {steps: []step{
			master,
			{0, handover, vrrp.Leaving, holdsAddresses, decided},
			{0, announced, vrrp.Leaving, holdsAddresses, decided},
			{0, successor, vrrp.Backup, holdsAddresses, decided},
			{ReleaseDelay, announced, vrrp.Backup, holdsNothing, decided},
		}},
		"alone after a stall, until its next election": {steps: lost(vrrp.ReasonStalled, holdsAddresses,
			step{4 * time.Second, RoleEvent{}, vrrp.Backup, holdsAddresses, decided})},
		"announced after a stall": {steps: lost(vrrp.ReasonStalled, holdsAddresses,
			step{0, announced, vrrp.Backup, holdsAddresses, decided},
			step{ReleaseDelay, RoleEvent{}, vrrp.Backup, holdsNothing, decided})},
		"announced during the handover": {
			vmac: true,
			steps: []step{
				master,
				{0, handover, vrrp.Leaving, holdsAddresses, decided},
				{0, announced, vrrp.Leaving, holdsAddresses, decided},
				{mutedReleaseDelay - tick, successor, vrrp.Backup, holdsAddresses, decided},
				{tick, announced, vrrp.Backup, holdsNothing, decided},
			},
		},
		"announced long before the end of the handover": {steps: []step{
			master,
			{0, handover, vrrp.Leaving, holdsAddresses, decided},
			{0, announced, vrrp.Leaving, holdsAddresses, decided},
			{longestReleaseDelay, successor, vrrp.Backup, holdsNothing, decided},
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
				if role.State != s.state {
					t.Fatalf("step %d: %v, want %v", i, role.State, s.state)
				}
				if role.Holds() != s.holds {
					t.Fatalf("step %d: has the addresses: %v, want %v", i, role.Holds(), s.holds)
				}
				if role.Decided != s.decided {
					t.Fatalf("step %d: decided: %v, want %v", i, role.Decided, s.decided)
				}
				due := role.Due()
				overdue := !due.IsZero() && !due.After(now)
				if overdue {
					t.Errorf("step %d: due %v ago, and nothing happened", i, now.Sub(due))
				}
				lasting := RoleEvent{Announced: s.event.Announced, Units: s.event.Units, Asked: s.event.Asked}
				again := role.Next(v, lasting, now)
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
	const second = time.Second
	steps := []struct { // one step each second
		from, to     vrrp.State
		reason       vrrp.Reason
		since, epoch time.Duration // after the start
		led          time.Duration // zero while the mastership continues
	}{
		{from: vrrp.Backup, to: vrrp.Master, reason: vrrp.ReasonMasterDown},
		{from: vrrp.Init, to: vrrp.Master, reason: vrrp.ReasonResumed},
		{from: vrrp.Master, to: vrrp.Leaving, reason: vrrp.ReasonHandover, since: 2 * second, epoch: 2 * second},
		{from: vrrp.Leaving, to: vrrp.Master, reason: vrrp.ReasonHandoverTimeout, since: 3 * second, epoch: 3 * second},
		{from: vrrp.Master, to: vrrp.Master, reason: vrrp.ReasonRival, since: 3 * second, epoch: 4 * second},
		{
			from:   vrrp.Master,
			to:     vrrp.Backup,
			reason: vrrp.ReasonHigherPriority,
			since:  5 * second,
			epoch:  5 * second,
			led:    5 * second,
		},
	}
	for _, step := range steps {
		transition := &vrrp.Transition{From: step.from, To: step.to, Reason: step.reason, At: now}
		role = role.Next(v, RoleEvent{Transition: transition}, now)
		masterSince := start
		if step.to == vrrp.Backup {
			masterSince = time.Time{}
		}
		since := start.Add(step.since)
		epoch := start.Add(step.epoch)
		timesMatch := role.Since.Equal(since) && role.Epoch.Equal(epoch) && role.MasterSince.Equal(masterSince)
		if !timesMatch || role.WasMasterFor != step.led {
			t.Errorf("after %q: %+v, want %+v", step.reason, role, step)
		}
		now = now.Add(time.Second)
	}
	if got := role.Next(v, RoleEvent{Reannounce: true}, now); got != role {
		t.Error("a backup has addresses to announce")
	}
}

func TestResumedMastershipDoesNotIncludeTheTimeAsBackup(t *testing.T) {
	backup := Role{State: vrrp.Backup, Since: noon.Add(-time.Hour), Decided: true}
	resumed := &vrrp.Transition{From: vrrp.Init, To: vrrp.Master, Reason: vrrp.ReasonResumed, At: noon}
	if got := backup.Next(new(config.VRRP), RoleEvent{Transition: resumed}, noon); !got.MasterSince.Equal(noon) {
		t.Errorf("master since %v, want %v", got.MasterSince, noon)
	}
}

// If the host still had the addresses when the link came up, other hosts may send to it. The new master learns from
// WasMasterFor that it has to announce them again.
func TestLongFaultEndsAMastershipUnlessTheAddressesStay(t *testing.T) {
	v := &configtest.Pair("lvs1").VRRP[0]
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	for units, want := range map[bool]time.Duration{true: time.Hour, false: 0} {
		role := Role{}
		now := start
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
		if role.WasMasterFor != want {
			t.Errorf("units that stop: %v: the mastership lasted %v, want %v", units, role.WasMasterFor, want)
		}
	}
}

// keepalived announces the addresses only directly after its first advert, which may be handled later.
func TestAnnouncementsMayOvertakeTheAdvert(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	v := &config.VRRP{Interval: time.Second}
	tests := map[time.Duration]time.Duration{
		5 * time.Millisecond: longestReleaseDelay,
		time.Second:          ReleaseTimeout,
	}
	for before, want := range tests {
		lost := &vrrp.Transition{
			From:   vrrp.Master,
			To:     vrrp.Backup,
			Reason: vrrp.ReasonHigherPriority,
			At:     now,
		}
		event := RoleEvent{Transition: lost, Held: true, Announced: now.Add(-before)}
		role := asMaster.Next(v, event, now)
		if got := role.Due().Sub(now); got != want {
			t.Errorf("announced %v earlier: the addresses stay for %v, want %v", before, got, want)
		}
	}
}

func TestAddressesStayWhileTheSuccessorAddsThem(t *testing.T) {
	v := &configtest.Pair("lvs1").VRRP[0]
	start := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	handover := &vrrp.Transition{From: vrrp.Master, To: vrrp.Backup, Reason: vrrp.ReasonHigherPriority, At: start}
	for adds, want := range map[time.Duration]time.Duration{
		0:               ReleaseTimeout,
		3 * time.Second: 3 * time.Second,
		time.Hour:       AddTimeout,
	} {
		now := start
		role := Role{State: vrrp.Master}.Next(v, RoleEvent{Transition: handover, Held: true}, now)
		for role.Holds() {
			now = role.Due()
			role = role.Next(v, RoleEvent{AddingAddresses: now.Sub(start) < adds}, now)
		}
		if kept := now.Sub(start); kept != want {
			t.Errorf("the successor adds for %v: the addresses stay for %v, want %v", adds, kept, want)
		}
	}
}

func TestMasterWithALingerAwaitsTheMessageOfARival(t *testing.T) {
	began := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	heard := began.Add(time.Minute)
	advert := RoleEvent{Transition: &vrrp.Transition{
		From: vrrp.Master, To: vrrp.Master, Reason: vrrp.ReasonRival, At: heard,
	}}
	const soon = 10 * time.Millisecond
	tests := []struct {
		name        string
		linger      time.Duration
		first, then RoleEvent
		after       time.Duration
		want        time.Time // the start of the announcements
	}{
		{name: "no linger", first: advert, after: soon, want: heard},
		{name: "no message yet", linger: time.Minute, first: advert, after: soon, want: began},
		{name: "rival of the group", linger: time.Minute, first: RoleEvent{Rival: true}, after: soon, want: began},
		{"another reason to announce", time.Minute, advert, RoleEvent{Reannounce: true}, soon, began},
		{"message", time.Minute, advert, RoleEvent{Message: true}, soon, heard.Add(soon)},
		{"keepalived", time.Minute, advert, RoleEvent{}, RivalTimeout, heard.Add(RivalTimeout)},
		{"further adverts", time.Minute, advert, advert, RivalTimeout, heard.Add(RivalTimeout)},
	}
	for _, test := range tests {
		v := &config.VRRP{Linger: test.linger}
		role := Role{State: vrrp.Master, Since: began, Epoch: began, Reason: vrrp.ReasonMasterDown, Decided: true}
		role = role.Next(v, test.first, heard)
		if test.linger > 0 && !role.Due().Equal(heard.Add(RivalTimeout)) {
			t.Errorf("%s: the wait ends at %v", test.name, role.Due())
		}
		role = role.Next(v, test.then, heard.Add(test.after))
		if !role.Epoch.Equal(test.want) {
			t.Errorf("%s: the announcements start at %v, want %v", test.name, role.Epoch, test.want)
		}
		if role.Epoch.After(began) && !role.Due().IsZero() {
			t.Errorf("%s: it has announced, but waits until %v", test.name, role.Due())
		}
		if role.Reason != vrrp.ReasonMasterDown {
			t.Errorf("%s: the reason for the mastership became %q", test.name, role.Reason)
		}
	}
}

func TestOnlyAMasterIsSilencedByALinkFault(t *testing.T) {
	began := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	down, up := began.Add(time.Minute), began.Add(time.Minute+time.Second)
	tests := []struct {
		before     vrrp.State
		fault, end vrrp.Reason
		want       time.Duration
	}{
		{vrrp.Master, vrrp.ReasonLinkDown, vrrp.ReasonLinkUp, time.Second},
		{vrrp.Master, vrrp.ReasonLinkDown, vrrp.ReasonGroupFit, time.Second},
		{vrrp.Master, vrrp.ReasonTracker, vrrp.ReasonEligible, 0},
		{vrrp.Backup, vrrp.ReasonLinkDown, vrrp.ReasonLinkUp, 0},
	}
	for _, test := range tests {
		role := Role{State: test.before, Since: began, MasterSince: began}
		for _, transition := range []vrrp.Transition{
			{From: test.before, To: vrrp.Init, Reason: test.fault, At: down},
			{From: vrrp.Init, To: vrrp.Backup, Reason: test.end, At: up},
		} {
			role = role.Next(new(config.VRRP), RoleEvent{Transition: &transition}, transition.At)
		}
		if role.Silent != test.want {
			t.Errorf("%+v: silent for %v", test, role.Silent)
		}
	}
}

func TestOwnerAnnouncesAtOnceBesideARival(t *testing.T) {
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	owner := &config.VRRP{Linger: time.Minute, Priority: vrrp.OwnerPriority}
	role := Role{State: vrrp.Master}.Next(owner, RoleEvent{Rival: true}, now)
	if !role.Epoch.Equal(now) {
		t.Errorf("the announcements start at %v, want %v", role.Epoch, now)
	}
}

func TestNewDirectorAdoptsTheRoleOfTheSpeaker(t *testing.T) {
	const own, heard = time.Second, 3 * time.Second
	for state, want := range map[vrrp.State]Role{
		vrrp.Init:   {Interval: own},
		vrrp.Backup: {Interval: heard},
		vrrp.Master: {Interval: own, Decided: true, MasterSince: noon},
	} {
		status := vrrp.RouterStatus{State: state, Since: noon, Heard: &vrrp.Heard{Interval: heard}}
		status.Interval = own
		got := ReportedRole(status)
		if got.Interval != want.Interval || got.Decided != want.Decided || !got.MasterSince.Equal(want.MasterSince) {
			t.Errorf("%v: %+v, want %+v", state, got, want)
		}
	}
}

func TestAnnouncementCountsFromTheStartOfAHandover(t *testing.T) {
	leaving := Role{State: vrrp.Leaving, Decided: true, Release: Release{Began: noon}}
	now := noon.Add(time.Second)
	successor := &vrrp.Transition{From: vrrp.Leaving, To: vrrp.Backup, Reason: vrrp.ReasonSuccessor, At: now}
	role := leaving.Next(new(config.VRRP), RoleEvent{Transition: successor, Held: true, Announced: noon}, now)
	if got := role.Due().Sub(now); got != longestReleaseDelay {
		t.Errorf("the addresses stay for %v, want %v", got, longestReleaseDelay)
	}
}

func TestSecondLossOfCarrierWithinAMinuteIsAFlap(t *testing.T) {
	router := &configtest.Pair("lvs1").VRRP[0]
	now := time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)
	role := Role{State: vrrp.Master, MasterSince: now.Add(-time.Hour)}
	enter := func(after time.Duration, state vrrp.State, reason vrrp.Reason) {
		now = now.Add(after)
		transition := &vrrp.Transition{From: role.State, To: state, Reason: reason, At: now}
		role = role.Next(router, RoleEvent{Transition: transition, CarrierLost: reason == vrrp.ReasonLinkDown}, now)
	}
	for _, loss := range []struct {
		afterPrevious time.Duration
		flaps         bool
	}{{time.Hour, false}, {59 * time.Second, true}, {59 * time.Second, true}, {time.Minute, false}} {
		enter(loss.afterPrevious-2*time.Second, vrrp.Init, vrrp.ReasonLinkDown)
		enter(time.Second, vrrp.Backup, vrrp.ReasonLinkUp)
		isPause := role.Silent == time.Second
		if role.Flaps != loss.flaps || isPause == loss.flaps {
			t.Errorf("after %+v, Flaps is %v and Silent is %v", loss, role.Flaps, role.Silent)
		}
		enter(time.Second, vrrp.Master, vrrp.ReasonPreempted)
		if role.Flaps {
			t.Errorf("after %+v, max_pause wouldn't cover a stall of the master", loss)
		}
	}
}
