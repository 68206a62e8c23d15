package status

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/alertlog"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

func TestOverrideThatHasJustEndedMayStillBeInTheLastMessage(t *testing.T) {
	for ago, want := range map[time.Duration]int{time.Second / 2: 0, time.Minute: 1} {
		v := healthyView()
		other := theBackup(v)
		other.Overrides = []peermsg.Override{{Service: "web", Real: "192.0.2.11", What: "drain"}}
		ended := desired.Override{Service: "web", Real: "192.0.2.11", At: noon.Add(-ago)}
		v.Records = desired.Overrides{ended}
		if got := v.unsharedOverrides(other); len(got) != want {
			t.Errorf("%v after its end: %+v, want %d differences", ago, got, want)
		}
	}
}

func TestSilentThirdNodeIsAProblem(t *testing.T) {
	tests := map[string]struct {
		silent      time.Duration
		maintenance bool
		want        bool
	}{
		"heard":          {},
		"silent":         {silent: time.Minute, want: true},
		"in maintenance": {silent: time.Minute, maintenance: true},
	}
	for name, test := range tests {
		v := healthyView()
		v.Config.VRRP[0].Priorities.ByNode["lvs3"] = 50
		third := theBackup(v)
		third.Node = "lvs3"
		third.From = netip.MustParseAddr("192.0.2.3")
		third.Last = noon.Add(-test.silent)
		third.Maintenance = test.maintenance
		v.Peers = []peermsg.Peer{theBackup(v), third}
		problems := v.Status().Problems
		got := slices.ContainsFunc(problems, func(p string) bool {
			return strings.HasPrefix(p, "no messages are "+
				"arriving from lvs3")
		})
		if got != test.want {
			t.Errorf("%s: the problems are %q", name, problems)
		}
	}
}

func TestWeightedCheckOfARequiredServerOnlyPrefersANode(t *testing.T) {
	check := func(path string, port uint16, weight int) config.Tracker {
		return config.Tracker{
			Kind:    config.TrackCheck,
			Subject: path,
			Address: netip.MustParseAddr("127.0.0.1"),
			Check:   &config.Check{Type: "http", Port: port},
			Weight:  weight,
		}
	}
	required := check("/read-only", 8008, 0)
	replica := check("/replica", 8008, -60)
	otherServer := check("/health", 80, -60)
	v := healthyView()
	v.Config.VRRP[0].Track = []config.Tracker{required, replica, otherServer}
	for _, tracker := range v.Config.VRRP[0].Track {
		want := tracker.Subject == replica.Subject
		if got := v.onlyPrefers("edge", tracker.Name()); got != want {
			t.Errorf("%s only prefers a node: %v, want %v", tracker.Name(), got, want)
		}
	}
}

func TestTheRemedyForFlappingFollowsItsCause(t *testing.T) {
	for missedAdverts, want := range map[bool]string{true: "packet loss", false: "preempt_delay"} {
		var moves alertlog.Moves
		for range alertlog.FlappingMoves {
			moves = moves.After("a failure", missedAdverts, noon)
		}
		v := healthyView()
		v.Unplanned = map[string]alertlog.Moves{"edge": moves}
		if got := strings.Join(v.Status().Problems, "\n"); !strings.Contains(got, want) {
			t.Errorf("the problems are %q, want %q", got, want)
		}
	}
}

func TestFlappingIsAProblemOfAHealthyPair(t *testing.T) {
	var moves alertlog.Moves
	for range alertlog.FlappingMoves {
		moves = moves.After("eth0 is down", false /* missedAdverts */, noon)
	}
	v := healthyView()
	v.Unplanned = map[string]alertlog.Moves{"edge": moves}
	s := v.Status()
	const want = `virtual router "edge" is flapping: failures have moved it at least 3 times in 10 minutes; ` +
		"the last: eth0 is down"
	if len(s.Problems) != 1 || !strings.HasPrefix(s.Problems[0], want) {
		t.Errorf("the problems are %q", s.Problems)
	}
	if got := s.Routers[0].UnplannedMoves; got != alertlog.FlappingMoves {
		t.Errorf("%d unplanned moves", got)
	}
}
