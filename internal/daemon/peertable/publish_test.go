package peertable

import (
	"bytes"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// publisher is a table that has sent its first message a moment ago, as a backup.
type publisher struct {
	*Table
	v   nodeview.View
	own Own
}

func newPublisher() *publisher {
	p := &publisher{Table: newTable()}
	roles := map[string]desired.Role{"edge": {State: vrrp.Backup, Since: noon}}
	p.v = nodeview.View{Index: p.index, Now: noon, Roles: roles}
	p.own = Own{Probes: desired.NewProbes(p.v.Config)}
	p.publish()
	p.v.Now = noon.Add(time.Millisecond)
	return p
}

func (p *publisher) publish() [][]byte { return p.Publish(p.v, &p.own) }

func (p *publisher) tick() [][]byte {
	p.Tick(p.v.Now)
	return p.publish()
}

func (p *publisher) enter(role desired.Role) {
	role.Since = p.v.Now
	role.MasterSince = p.v.Now
	p.v.Roles["edge"] = role
}

// received returns the message as another director reads it.
func (p *publisher) received(t *testing.T, datagrams [][]byte) peermsg.Message {
	t.Helper()
	inbox := peermsg.NewInbox("run of lvs2")
	for _, payload := range datagrams {
		inbox.Hear(p.v.Now, peermsg.Datagram{From: other, Interface: "eth0", Payload: payload})
	}
	heard := inbox.Peers(p.v.Now)
	if len(heard) != 1 {
		t.Fatalf("%d datagrams make %d messages, want 1", len(datagrams), len(heard))
	}
	return heard[0].Message
}

func TestWhichChangesAreUrgent(t *testing.T) {
	enters := func(role desired.Role) func(*publisher) {
		return func(p *publisher) { p.enter(role) }
	}
	tests := []struct {
		name   string
		change func(*publisher)
		urgent bool
	}{
		{"nothing", func(*publisher) {}, false},
		{"a takeover", enters(desired.Role{State: vrrp.Master}), false},
		{"a master with a lower priority", func(p *publisher) {
			p.enter(desired.Role{State: vrrp.Master})
			p.v.Priorities = map[string]track.EffectivePriority{"edge": {Priority: 90}}
		}, true},
		{"a slow takeover", func(p *publisher) { p.own.AddingAddresses = true }, true},
		{"the end of a mastership", enters(desired.Role{State: vrrp.Backup, WasMasterFor: time.Minute}), true},
		{"a resignation", enters(desired.Role{State: vrrp.Leaving}), true},
		{"leaving the election", enters(desired.Role{State: vrrp.Init}), true},
		{"a link that has come up", enters(desired.Role{State: vrrp.Backup, Reason: vrrp.ReasonLinkUp}), true},
		{"a reload", func(p *publisher) {
			next := configtest.Pair("lvs1")
			next.Services[0].Scheduler = "rr"
			p.v.Index = nodeview.NewIndex(next)
		}, true},
		{"units", func(p *publisher) {
			p.own.Units = map[string]string{"edge": peermsg.Away}
			p.tick()
			p.own.Units = map[string]string{"edge": peermsg.Wanted}
		}, true},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			p := newPublisher()
			c.change(p)
			sent := p.publish() != nil
			if sent != c.urgent {
				t.Errorf("sent at once: %v, want %v", sent, c.urgent)
			}
			if p.publish() != nil {
				t.Error("sent again without a change")
			}
		})
	}
}

func TestUrgentMessagesAreLimited(t *testing.T) {
	p := newPublisher()
	sent := 0
	flap := func(after time.Duration) bool {
		p.v.Now = p.v.Now.Add(after)
		p.enter(desired.Role{State: vrrp.Init})
		return p.publish() != nil
	}
	for range 3 * maxUrgent {
		if published := flap(time.Millisecond); published {
			sent++
		}
	}
	if sent != maxUrgent {
		t.Errorf("%d messages within a second, want %d", sent, maxUrgent)
	}
	m := p.received(t, p.tick())
	if m.Routers[0].StateAgeMS != 0 {
		t.Errorf("the tick reports %+v, want the latest role", m.Routers[0])
	}
	if published := flap(time.Second); !published {
		t.Error("the limit still applies in the next second")
	}
}

func TestCountOfConnectionsHasItsAge(t *testing.T) {
	sentByAge := map[time.Duration]bool{
		time.Second:               true,
		countExpiry:               true,
		countExpiry + time.Second: false,
	}
	for age, wantSent := range sentByAge {
		t.Run(age.String(), func(t *testing.T) {
			p := newPublisher()
			p.own.Count = Count{At: p.v.Now.Add(-age), SyncConnections: &api.SyncConnections{Own: 7}}
			got := p.received(t, p.tick()).Connections
			sent := got != nil
			if sent != wantSent {
				t.Fatalf("connections %+v, want them sent: %v", got, wantSent)
			}
			want := peermsg.Connections{Own: 7, AgeMS: age.Milliseconds()}
			if sent && *got != want {
				t.Errorf("connections %+v, want %+v", *got, want)
			}
		})
	}
}

func TestMessagesAreSignedWithTheKeyOfTheAdverts(t *testing.T) {
	p := newPublisher()
	key := vrrp.HMACKey{ID: 1, Secret: bytes.Repeat([]byte("k"), 32)}
	p.ResumeKeys(SavedKeys{}, []vrrp.HMACKey{key}, nil, p.v.Now)
	for _, kind := range []string{"whole message", "sign of life"} {
		datagram := p.tick()[0]
		receiver := peermsg.NewSigner("run of lvs2")
		unsigned, _, answer := receiver.Verify(p.v.Now, [][]byte{messageKey(key)}, datagram)
		hadSignature := len(unsigned) < len(datagram)
		if !hadSignature || !answer {
			t.Errorf("%s: a director with the key does not recognise the signature", kind)
		}
	}
}

func TestKeyOnlySignsMessagesWithoutHMAC(t *testing.T) {
	p := newPublisher()
	key := vrrp.HMACKey{ID: 1, Secret: bytes.Repeat([]byte("k"), 32)}
	p.ReadKeys([]vrrp.HMACKey{key}, nil, p.v.Now)
	_, proof, _ := peermsg.NewSigner("run of lvs2").Verify(p.v.Now, [][]byte{messageKey(key)}, p.tick()[0])
	if !proof.Signed() || len(p.Keys()) > 0 {
		t.Errorf("the message is signed: %v, and the speaker gets %d keys", proof.Signed(), len(p.Keys()))
	}
}

func TestNodeSendsExtraHeartbeatsOnlyWhileItLingers(t *testing.T) {
	p := newPublisher()
	for _, state := range []peermsg.LingerState{peermsg.LingerHolds, peermsg.LingerLingers, peermsg.LingerReady} {
		p.own.Lingers = []peermsg.Linger{{Address: other, State: state}}
		p.publish()
		if p.publish() != nil {
			t.Errorf("%s: a heartbeat follows immediately", state)
		}
		p.v.Now = p.v.Now.Add(peermsg.EveryInLinger)
		want := state == peermsg.LingerLingers
		due := p.Next().Equal(p.v.Now)
		if sent := p.publish() != nil; sent != want || due != want {
			t.Errorf("%s: a heartbeat is due: %v, and sent: %v", state, due, sent)
		}
	}
}
