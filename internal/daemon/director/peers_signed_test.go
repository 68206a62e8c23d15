package director

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/peermsg"
)

// startEnforcing starts a pair that accepts only signed adverts. Its master runs a unit.
func startEnforcing(t *testing.T) (*signingPair, *fakeSystemd) {
	s := newSystemd()
	p := startSigningWith(t, func(n *testNode) {
		n.config.VRRP[0].Units = []string{"wg.service"}
		n.answer = s.answersFor(n)
	})
	for _, address := range addressOf {
		p.lines.setKeys(address, oldKey)
	}
	p.enforce()
	return p, s
}

// inject delivers a datagram to all directors.
func (w *wire) inject(d peermsg.Datagram) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, sink := range w.sinks {
		sink(d)
	}
}

func (p *signingPair) status(node string) api.Status {
	p.Helper()
	s, err := p.nodes[node].director.backend.Status(p.Context())
	if err != nil {
		p.Fatal(err)
	}
	return s
}

// A machine without the key uses the name and the address of the backup, and asks the master to stop its unit and
// hand over.
func TestUnsignedMessagesChangeNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, s := startEnforcing(t)
		defer p.end()
		forgeMessages := func() {
			for i := range 20 { // more runs than an inbox keeps
				datagrams, err := peermsg.Encode(peermsg.Message{
					Node:    "lvs2",
					RunID:   string(rune('a' + i)),
					Seq:     1,
					Routers: []peermsg.Router{{Name: "edge", State: "backup", Priority: 254, Units: peermsg.Wanted}},
				})
				if err != nil {
					t.Fatal(err)
				}
				p.wire.inject(peermsg.Datagram{
					From:      netip.MustParseAddr("192.0.2.2"),
					Interface: "eth0",
					Payload:   datagrams[0],
				})
				settle(peermsg.Every / 2)
			}
		}
		p.nodes["lvs1"].programs()
		forgeMessages()
		p.wantUndisturbed("beside the backup")
		got := p.status("lvs1")
		aboutForgery := func(text string) bool {
			return strings.HasPrefix(text, "messages from 192.0.2.2 in the name of lvs2 are ignored")
		}
		if !got.Pair.Well() || !slices.ContainsFunc(got.Problems, aboutForgery) {
			t.Errorf("beside the backup: %s %q", got.Pair.Text, got.Problems)
		}
		p.kill("lvs2")
		forgeMessages()
		if got := p.status("lvs1").Pair.Text; !strings.Contains(got, "lvs2 has been silent") {
			t.Errorf("after the death of the backup: %s", got)
		}
		s.wantRunning(t, "in the end", "wg.service", "")
		for _, program := range p.nodes["lvs1"].programs() {
			if strings.Contains(program, " stop ") {
				t.Errorf("the master ran %q", program)
			}
		}
	})
}

func TestRecordedMessagesDoNotReviveADeadBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := startEnforcing(t)
		defer p.end()
		var recorded []peermsg.Datagram
		record := func(to *[]peermsg.Datagram) {
			p.wire.mu.Lock()
			defer p.wire.mu.Unlock()
			p.wire.recorded = to
		}
		record(&recorded)
		settle(10 * peermsg.Every)
		record(nil)
		p.kill("lvs2")
		replay := func(when, want string) {
			for _, d := range recorded {
				p.wire.inject(d)
				settle(peermsg.Every / 2)
			}
			if got := p.status("lvs1").Pair.Text; !strings.Contains(got, want) {
				t.Errorf("%s: %s, want %q", when, got, want)
			}
		}
		replay("at first", "lvs2 has been silent")
		one := p.nodes["lvs1"]
		one.killDirector()
		_ = one.endDirector()
		one.startDirector()
		replay("after a crash of the director", "lvs2 has not been heard")

		p.start("lvs2")
		settle(100 * time.Millisecond)
		for name := range p.nodes {
			others := p.status(name).Directors
			if len(others) != 1 || others[0].Silent {
				t.Errorf("just after the return of lvs2, %s knows %+v", name, others)
			}
		}
		settle(election)
		for name := range p.nodes {
			got := p.status(name)
			if !got.Pair.Well() || mentions(got.Problems, "ignored") {
				t.Errorf("after the return of lvs2, %s reports: %s %q", name, got.Pair.Text, got.Problems)
			}
		}
	})
}

func TestBothNodesNameAPortThatIsClosedOnOne(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p, _ := startEnforcing(t)
		defer p.end()
		p.wire.setMute("192.0.2.1")
		settle(20 * time.Second)
		tests := map[string]string{
			"lvs1": "lvs2 at 192.0.2.2 does not receive the messages of this node",
			"lvs2": "adverts from lvs1 arrive but its status messages don't",
		}
		for name, want := range tests {
			if got := p.nodes[name].problems(); !strings.Contains(got, want) {
				t.Errorf("%s: problems %q, want %q", name, got, want)
			}
		}
	})
}
