package director

import (
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/splitbrain"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// takeBeacons returns the beacons that were sent since the last call.
func (l *memoryLink) takeBeacons() (sent []string) {
	l.mu.Lock()
	defer l.mu.Unlock()
	sent, l.beacons = l.beacons, nil
	return sent
}

// allEqual reports whether there are beacons, and each of them is the wanted one.
func allEqual(beacons []string, want string) bool {
	distinct := slices.Compact(slices.Clone(beacons))
	return len(distinct) == 1 && distinct[0] == want
}

func (l *memoryLink) hearBeacon(from string, b peermsg.Beacon) {
	l.sink(peermsg.Datagram{From: netip.MustParseAddr(from), Interface: "eth0", Payload: b.Encode()})
}

// loneMaster returns lvs1 as master. It has not heard another director.
func loneMaster(t *testing.T) (*testNode, *memoryLink) {
	n := newSingleNode(t)
	link := &memoryLink{}
	n.peers = link
	n.start()
	settle(time.Minute)
	return n, link
}

func TestMasterSendsBeaconsOnlyWhileItMissesADirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, link := loneMaster(t)
		defer n.end()
		message := peermsg.Message{
			Node:    "lvs2",
			RunID:   "x",
			Routers: []peermsg.Router{{Name: "edge", State: "backup"}},
		}
		wantNoBeacons := func(when string) {
			t.Helper()
			for range 5 {
				message.Seq++
				link.hear(t, message)
				settle(peermsg.Every)
			}
			if sent := link.takeBeacons(); len(sent) > 0 {
				t.Errorf("%s: beacons %q, want none", when, sent)
			}
		}
		wantNoBeacons("while lvs2 is heard")
		wantBeacons := func(when string) {
			t.Helper()
			settle(peermsg.Silence)
			sent := link.takeBeacons()
			want := "{lvs1 1} on eth0 to 192.0.2.2"
			if !allEqual(sent, want) {
				t.Errorf("%s: beacons %q, want %q", when, sent, want)
			}
		}
		wantBeacons("while lvs2 is silent")
		n.killDirector()
		link.takeBeacons()
		n.startDirector()
		wantBeacons("after a restart of this director")
		wantNoBeacons("after its return")
	})
}

func TestMasterAnnouncesItsAddressesAgainWhenBeaconsStop(t *testing.T) {
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		n, link := loneMaster(t)
		defer n.end()
		n.host.Did()
		every := max(urgentInterval, n.config.VRRP[0].Interval)
		beacons := func(count, routers int) {
			for range count {
				link.hearBeacon("192.0.2.2", peermsg.Beacon{Node: "lvs2", Routers: routers})
				settle(every)
			}
		}
		wantAnnouncement := func(when string, want bool) {
			t.Helper()
			did := n.host.Did()
			announced := slices.Contains(did, "announce 192.0.2.100")
			if announced != want {
				t.Errorf("%s: %q, want another announcement: %v", when, did, want)
			}
		}
		beacons(10, 2)
		if sent := link.takeBeacons(); len(sent) < 10 {
			t.Errorf("beacons %q, want an answer to each of ten, although lvs2 is unknown", sent)
		}
		settle(lostBeacons * every)
		beacons(1, 2)
		wantAnnouncement("while beacons arrive, with a gap", false)
		beacons(1, 1)
		wantAnnouncement("when the other master has fewer routers", true)
		settle((lostBeacons + 2) * every)
		wantAnnouncement("when its beacons have stopped", true)
		link.takeBeacons()
		settle(time.Hour)
		wantAnnouncement("later", false)
		if sent := link.takeBeacons(); len(sent) > 0 {
			t.Errorf("%d beacons to an unknown director that has ended, want none", len(sent))
		}
	})
}

// Any host behind the gateway can send a beacon, so only that of a known director is evidence.
func TestBeaconsOfASilentDirectorShowASplitBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, link := loneMaster(t)
		defer n.end()
		edge := peermsg.Router{Name: "edge", State: "backup"}
		link.hear(t, peermsg.Message{Node: "lvs2", RunID: "x", Seq: 1, Routers: []peermsg.Router{edge}})
		settle(time.Minute)
		tests := []struct {
			from    string
			routers int
			want    bool
		}{
			{from: "192.0.2.99", routers: 1, want: false},
			{from: "192.0.2.2", routers: 0, want: false},
			{from: "192.0.2.2", routers: 1, want: true},
		}
		for _, test := range tests {
			link.hearBeacon(test.from, peermsg.Beacon{Node: "lvs2", Routers: test.routers})
			settle(time.Millisecond)
			status, err := n.director.backend.Status(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			second := status.Routers[0].SplitBrain
			byBeacons := second != nil && second.Evidence == "beacons"
			namesGateway := strings.Contains(status.Pair.Remedy, "gateway")
			if byBeacons != test.want || namesGateway != test.want {
				t.Errorf("after the beacon %+v: split brain %+v, verdict %+v", test, second, status.Pair)
			}
		}
	})
}

func TestForgedBeaconsLeaveRoomForAKnownDirector(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n, link := loneMaster(t)
		defer n.end()
		edge := peermsg.Router{Name: "edge", State: "backup"}
		link.hear(t, peermsg.Message{Node: "lvs2", RunID: "x", Seq: 1, Routers: []peermsg.Router{edge}})
		settle(time.Minute)
		for i := range 3 * maxSenders {
			forger := fmt.Sprint("198.51.100.", i+1)
			link.hearBeacon(forger, peermsg.Beacon{Node: fmt.Sprint("forged", i)})
		}
		link.hearBeacon("192.0.2.2", peermsg.Beacon{Node: "lvs2", Routers: 1})
		settle(time.Millisecond)
		sent := link.takeBeacons()
		slices.Sort(sent)
		receivers := slices.Compact(sent)
		if len(receivers) != maxSenders+1 {
			t.Errorf("beacons %q, want them for lvs2 and %d others", receivers, maxSenders)
		}
		status, err := n.director.backend.Status(t.Context())
		if err != nil || status.Routers[0].SplitBrain == nil {
			t.Errorf("verdict %+v, error %v; want a split brain with lvs2", status.Pair, err)
		}
	})
}

func TestDirectorThatIsNoLongerConfiguredGetsNoBeacons(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newSingleNode(t)
		link := &memoryLink{}
		defer n.end()
		n.peers = link
		err := statefile.Save(filepath.Join(n.state, "directors.json"), map[string]splitbrain.Location{
			"lvs2":    {Interface: "eth0", Address: netip.MustParseAddr("192.0.2.2")},
			"removed": {Interface: "eth0", Address: netip.MustParseAddr("192.0.2.3")},
		})
		if err != nil {
			t.Fatal(err)
		}
		n.start()
		settle(time.Minute)
		link.takeBeacons()
		settle(time.Minute)
		sent := link.takeBeacons()
		want := "{lvs1 1} on eth0 to 192.0.2.2"
		if !allEqual(sent, want) {
			t.Errorf("beacons %q, want only %q", sent, want)
		}
	})
}
