package elections

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
)

func TestAnotherNodeCouldTakeOver(t *testing.T) {
	type peers = []peermsg.Peer
	c := configtest.Pair("lvs1")
	withoutRouter := peermsg.Peer{Node: "lvs2", ConfigDigest: c.Digest(), Last: noon}
	hinderedBy := func(kind hindrance.Kind) peermsg.Peer {
		p := withoutRouter
		p.RunID = string(kind)
		p.Routers = []peermsg.Router{{Name: "edge", Ineligible: hindrance.Of(kind)}}
		return p
	}
	well := hinderedBy("")
	silent, inMaintenance := well, well
	silent.Last = noon.Add(-time.Minute)
	inMaintenance.Maintenance = true
	truncated, otherFile := withoutRouter, withoutRouter
	truncated.Partial = true
	otherFile.ConfigDigest = "different"

	for name, test := range map[string]struct {
		peers peers
		want  bool
	}{
		"a backup":                {peers{well}, true},
		"a last resort":           {peers{hinderedBy(hindrance.LastResort)}, true},
		"a third node":            {peers{hinderedBy(hindrance.Tracker), well}, true},
		"a restarted node":        {peers{silent, well}, true},
		"a node that stops":       {peers{hinderedBy(hindrance.Stopped)}, true},
		"a node that starts":      {peers{hinderedBy(hindrance.Starting)}, true},
		"never heard":             {nil, true},
		"a truncated message":     {peers{truncated}, true},
		"a different file":        {peers{otherFile}, true},
		"silent":                  {peers{silent}, false},
		"in maintenance":          {peers{inMaintenance}, false},
		"another tracker is down": {peers{hinderedBy(hindrance.Tracker)}, false},
		"its link is down":        {peers{hinderedBy(hindrance.Absent)}, false},
		"it has other routers":    {peers{withoutRouter}, false},
	} {
		v := nodeview.View{Now: noon, Index: nodeview.NewIndex(c), Peers: test.peers}
		if got := mayBeReplaced(v, "edge"); got != test.want {
			t.Errorf("%s: %v, want %v", name, got, test.want)
		}
	}
}

func TestLeaderNeedsNoMessageToKnowThatItHasNoSuccessor(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackScript, Leader: true}}
	if mayBeReplaced(nodeview.View{Now: noon, Index: nodeview.NewIndex(c)}, "edge") {
		t.Error("a replica counts as a successor")
	}
}

// The replica may have another address with the same tracker, such as one for readers.
func TestOnlyTheLeaderLacksASuccessor(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackScript, Leader: true}}
	v := nodeview.View{Now: noon, Index: nodeview.NewIndex(c)}
	v.Checks = map[string]nodeview.TrackerCheck{"database": {Routers: []string{"edge"}}}
	for replica, want := range map[bool]time.Time{false: noon, true: {}} {
		v.Priorities = map[string]track.EffectivePriority{"edge": {NotLeader: replica}}
		var m masters
		if got := m.failedElsewhere(v, "database"); !got.Equal(want) {
			t.Errorf("replica %v: %v, want %v", replica, got, want)
		}
	}
}
