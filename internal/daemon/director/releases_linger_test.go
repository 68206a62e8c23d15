package director

import (
	"encoding/json"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp/vrrptest"
)

// The old master is upgraded during a linger. It keeps its connections until the recorded end.
func TestLingerOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.Simulation(t)
	testenv.StorySince(t, "0.5.0", "linger", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			r := resumeStory(t, story, "lvs2")
			addresses := len(r.message.Lingers)
			wantConnections := func(when string) {
				t.Helper()
				host := r.lingering()
				if len(host.Hidden) != addresses || len(host.Sockets) != addresses {
					t.Fatalf("%s: the host has %+v, want %d hidden addresses with sockets", when, host, addresses)
				}
			}
			wantConnections("before the first message")

			recorded := only(t, "recorded lingers", r.status.Lingers)
			end := r.status.At.Add(recorded.Left.Duration())
			r.repeatMessageUntil(t, end.Add(-time.Second))
			wantConnections("shortly before the end")

			r.repeatMessageUntil(t, end.Add(time.Second))
			if hidden := r.lingering().Hidden; len(hidden) > 0 {
				t.Errorf("after the end, the host still hides %+v", hidden)
			}
			events, _ := r.node.events(0)
			if !mentions(events, "its time is over") {
				t.Errorf("events %q, want a linger whose time is over", events)
			}
		})
	})
}

// The new master is upgraded during a linger. It relays for as long as the old master reports that linger.
func TestRelayOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.StorySince(t, "0.5.0", "relay", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			r := resumeStory(t, story, "lvs1")
			var want []string
			for _, l := range r.message.Lingers {
				want = append(want, l.Address.String()+" to "+l.MAC)
			}
			wantRelays := func(when string, want []string) {
				t.Helper()
				var got []string
				for _, relay := range r.lingering().Relays {
					mac := net.HardwareAddr(relay.To[:])
					got = append(got, relay.Address.String()+" to "+mac.String())
				}
				if !slices.Equal(got, want) {
					t.Fatalf("%s: the host relays %q, want %q", when, got, want)
				}
			}
			wantRelays("before the first message", want)

			r.repeatMessageUntil(t, time.Now().Add(3*peermsg.Silence))
			wantRelays("while the old master lingers", want)

			settle(2 * peermsg.Silence)
			wantRelays("after the old master fell silent", nil)
		})
	})
}

// The new master is upgraded while IPVS services linger. It relays their segments even before the next message.
func TestRelayOfServicesOfEarlierReleasesIsResumed(t *testing.T) {
	testenv.StorySince(t, "0.6.0", "relay-services", func(t *testing.T, story string) {
		synctest.Test(t, func(t *testing.T) {
			r := resumeStory(t, story, "lvs1")
			var got, want []netip.Addr
			for _, l := range r.message.Lingers {
				want = append(want, l.Via)
			}
			for _, relay := range r.lingering().Relays {
				if relay.IPVS.Via.IsValid() {
					got = append(got, relay.IPVS.Via)
				}
			}
			if !slices.Equal(got, want) {
				t.Errorf("the host relays the segments of services to %v, want %v", got, want)
			}
		})
	})
}

// resumedStory is lvs1 with a director that has replaced the one of a recorded story.
type resumedStory struct {
	node    *testNode
	link    *memoryLink
	status  api.Status      // the recorded status of lvs1
	message peermsg.Message // the last recorded message of lvs2
}

// resumeStory starts a pair with the given master. At the time of the recording, it replaces the director of lvs1. The
// new one finds the recorded linger.json, and one socket at each address. The running lvs2 sends no messages.
func resumeStory(t *testing.T, story, master string) *resumedStory {
	t.Helper()
	r := &resumedStory{link: &memoryLink{}}
	testenv.Must(t, json.Unmarshal(testenv.Recorded(t, story, "status.json"), &r.status))
	for _, m := range recordedMessages(t, story) {
		if m.Node == "lvs2" {
			r.message = m.Message
		}
	}
	if len(r.message.Lingers) == 0 {
		t.Fatalf("lvs2 reports no address with a linger: %+v", r.message)
	}

	const startup = 2 * time.Minute // for the election, the handover and the end of the first director
	time.Sleep(time.Until(r.status.At) - startup)
	lan := vrrptest.NewLAN()
	r.node = newRecordedNode(t, lan, story, "lvs1")
	r.node.peers = r.link
	other := newRecordedNode(t, lan, story, "lvs2")
	other.host.Segment = &applytest.Segment{}
	r.node.host.Segment = other.host.Segment
	r.node.start()
	other.start()
	settle(3 * election)
	if master == "lvs2" {
		_, err := r.node.director.backend.Failover(t.Context(), api.FailoverRequest{Force: true})
		testenv.Must(t, err)
	}
	r.node.killDirector()
	_ = r.node.endDirector()
	settle(time.Until(r.status.At))

	saved := testenv.Recorded(t, story, "run", "linger.json")
	testenv.Must(t, os.WriteFile(filepath.Join(r.node.runDir, "linger.json"), saved, 0o600))
	r.openSockets()
	r.node.startDirector()
	settle(time.Second)
	return r
}

// newRecordedNode returns a node with IPv4, IPv6 and the configuration of a story. It is not started.
func newRecordedNode(t *testing.T, lan *vrrptest.LAN, story, name string) *testNode {
	t.Helper()
	c, err := load.Texts(textsInForce(t, story), load.Options{Node: name})
	testenv.Must(t, err)
	ipv4 := netip.MustParseAddr(addressOf[name])
	ipv6 := netip.MustParseAddr("fe80::" + addressOf[name])
	n := newNode(t, c, lan.Host(name, "eth0", ipv4, ipv6), applytest.NewHost())
	t.Cleanup(n.end)
	return n
}

// openSockets adds one socket at each address to the host of lvs1.
func (r *resumedStory) openSockets() {
	host := r.node.host
	host.Mu.Lock()
	defer host.Mu.Unlock()
	for _, l := range r.message.Lingers {
		connection := tcpconn.Connection{Local: netip.AddrPortFrom(l.Address, 80)}
		host.Sockets = append(host.Sockets, tcpconn.Socket{Connection: connection})
	}
}

// repeatMessageUntil sends the recorded message of lvs2 to lvs1 at the usual interval.
func (r *resumedStory) repeatMessageUntil(t *testing.T, end time.Time) {
	t.Helper()
	for time.Now().Before(end) {
		r.message.Seq++
		r.link.hear(t, r.message)
		settle(min(peermsg.Every, time.Until(end)))
	}
}

// lingering returns the rules and sockets on the host of lvs1.
func (r *resumedStory) lingering() applytest.Lingering {
	r.node.host.Mu.Lock()
	defer r.node.host.Mu.Unlock()
	return r.node.host.Lingering
}
