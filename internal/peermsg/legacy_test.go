package peermsg

import (
	"cmp"
	"testing"

	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// The texts are those that 0.4.0 sends. Each is read as its kind, and the kind leads back to the same text.
func TestTextsOfEarlierReleases(t *testing.T) {
	of := hindrance.Of
	tests := []struct {
		state      vrrpstate.State
		why, lacks string
		want       hindrance.Hindrance
	}{
		{"backup", "", "nothing", hindrance.Hindrance{}},
		{"init", "haldir is stopped", "", of(hindrance.Stopped)},
		{"init", "maintenance", "", of(hindrance.Maintenance)},
		{"init", "not the leader", "", of(hindrance.NotLeader)},
		{"init", "not the leader, eth1 does not exist", "", of(hindrance.Absent)},
		{"init", "removed from the configuration", "", of(hindrance.Removed)},
		{"init", "link down", "", of(hindrance.Absent)},
		{"init", "tracker not checked", "", of(hindrance.Starting)},
		{"init", "file /a not checked yet, db not checked yet", "", of(hindrance.Starting, "file /a", "db")},
		{"init", "file /a down, db not checked yet", "", of(hindrance.Tracker, "file /a")},
		{"init", "number in /a contains -254", "", of(hindrance.Tracker, "number in /a")},
		{"backup", "process nginx down", "", of(hindrance.LastResort, "process nginx")},
		{"backup", "eth1 does not exist", "", of(hindrance.LastResort)},
		{"backup", "", "eth1 has no carrier", of(hindrance.Host, "eth1")},
		{"backup", "", "cannot add 192.0.2.100/24: no memory", of(hindrance.Host, "192.0.2.100")},
		{"backup", "", "the kernel has no ip_vs", of(hindrance.Host, "ip_vs")},
		{"backup", "", "the kernel cannot load service web: no module", of(hindrance.Host, "web")},
		{"backup", "", "a very long name of a tracker that was c…", of(hindrance.Host)},
		{"backup", "", "process nginx is down", of(hindrance.ServerDown, "process nginx")},
		{"backup", "", "a and b are down", of(hindrance.ServerDown, "a", "b")},
		{"backup", "", "a was never up", of(hindrance.ServerNeverUp, "a")},
		{"backup", "", "a and b were never up", of(hindrance.ServerNeverUp, "a", "b")},
		{"master", "", "wg@0.service was stopped", of(hindrance.UnitStopped, "wg@0.service")},
		{"master", "", "a.service has failed: its disk is down", of(hindrance.UnitFailed, "a.service")},
		{"backup", "", "the last start failed (a.service did not start: no)", of(hindrance.FailedBefore, "a.service")},
		{"backup", "", "the last attempt to take 203.0.113.10 failed (403)", of(hindrance.FailedBefore)},
	}
	for _, test := range tests {
		got := fillHindrances(Router{State: test.state, IneligibleText: test.why, LackText: test.lacks})
		read := cmp.Or(got.Ineligible, got.Lack)
		read.Detail = ""
		if read != test.want {
			t.Errorf("%q, %q: %#v, want %#v", test.why, test.lacks, read, test.want)
		}
		examined := test.lacks != ""
		if sent := got.Hindered(got.Ineligible, got.Lack, examined); sent != got {
			t.Errorf("sent %#v, want %#v", sent, got)
		}
	}
}

func TestKindOutweighsText(t *testing.T) {
	ineligible := hindrance.Of(hindrance.Tracker, "a")
	lack := hindrance.Of(hindrance.UnitFailed, "a.service")
	for _, text := range []string{"", oldNothing, oldStopped, oldNotLeader, "b is down", "b.service was stopped"} {
		got := fillHindrances(Router{Ineligible: ineligible, IneligibleText: text, Lack: lack, LackText: text})
		if got.Ineligible != ineligible.Described(text) || got.Lack != lack.Described(text) {
			t.Errorf("with the text %q, read as %#v", text, got)
		}
	}
}

func TestKindOfALaterReleaseStillHinders(t *testing.T) {
	future := hindrance.Of("future").Described("something new")
	sent := Router{State: "init"}.Hindered(future, future, hostExamined)
	got := fillHindrances(sent)
	hinders := got.Ineligible.MakesIneligible() && got.Lack.IsLack()
	if !hinders || got.Lack.String() != "something new" {
		t.Errorf("read as %#v", got)
	}
}
