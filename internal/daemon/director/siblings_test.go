package director

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// silenceChecker gives the next director a checker that does not answer. It waits for that until helloTimeout.
func (n *testNode) silenceChecker() {
	_ = n.toChecker.Close()
	_ = n.atChecker.Close()
	n.toChecker, n.atChecker = supervisor.Pipe()
}

// lateLink delivers its first message after some time.
type lateLink struct {
	supervisor.Link
	in chan supervisor.Message
}

func (l lateLink) Receive() <-chan supervisor.Message { return l.in }

func newLateLink(link supervisor.Link, by time.Duration) supervisor.Link {
	l := lateLink{link, make(chan supervisor.Message, 64)}
	go func() {
		defer close(l.in)
		<-time.After(by)
		for m := range link.Receive() {
			l.in <- m
		}
	}()
	return l
}

// On a busy machine, a master's speaker may take long to answer a new director. Without a speaker that was running
// before, the addresses are those of a crashed node.
func TestSlowSpeakerKeepsItsAddresses(t *testing.T) {
	tests := []struct {
		name  string
		age   time.Duration // of the speaker, at the start of the director
		takes time.Duration
		holds bool // after the start
	}{
		{"slow", time.Hour, 5 * helloTimeout, true},
		{"silent for good", time.Hour, 3 * olderSpeakerTimeout, false},
		{"started after the director", -time.Millisecond, 5 * helloTimeout, false},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				n := startMaster(t)
				defer n.end()
				n.killDirector()
				n.toSpeaker = newLateLink(n.toSpeaker, test.takes)
				now := time.Now()
				children := []supervisor.Child{
					{Role: supervisor.Speaker, PID: 1, Since: now.Add(-test.age)},
					{Role: supervisor.Director, PID: 2, Since: now},
				}
				err := n.atSupervisor.Send(supervisor.KindChildren, "", supervisor.Children{Children: children})
				if err != nil {
					t.Fatal(err)
				}
				n.startDirector()
				settle(2 * helloTimeout)
				olderSpeaker := test.age > 0
				if n.holdsVIP() != olderSpeaker {
					t.Errorf("address held %v after %v without an answer", n.holdsVIP(), 2*helloTimeout)
				}
				settle(test.takes - 3*helloTimeout)
				if n.holdsVIP() != test.holds {
					t.Errorf("address held %v just before the answer, want %v", n.holdsVIP(), test.holds)
				}
				if test.holds {
					settle(time.Minute)
					wantCalls(t, n.host, "after the crash of the director", "announce 192.0.2.100")
				}
			})
		})
	}
}

func TestTransitionDuringTheStartIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startAlone(t, nil)
		defer n.end()
		settle(election - time.Second) // just before the election
		n.killDirector()
		n.silenceChecker()
		n.startDirector()
		settle(election)
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want master with its address", state, n.holdsVIP())
		}
	})
}

func TestSpeakerThatDiesDuringTheStartResumes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.silenceChecker()
		n.startDirector()
		settle(time.Second) // the speaker has answered, the checker has not
		n.killSpeaker()
		synctest.Wait()
		setDied(t, time.Now())
		settle(10 * time.Millisecond)
		n.startSpeaker()
		settle(helloTimeout)
		if state, _ := n.role(); state != vrrp.Master || !n.holdsVIP() {
			t.Errorf("state %v, address held %v, want master with its address", state, n.holdsVIP())
		}
	})
}

func TestVerdictDuringTheStartIsNotLost(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.silenceChecker()
		n.startDirector()
		settle(time.Second)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
		settle(helloTimeout)
		live, _ := n.host.Table(t.Context())
		if len(live) != 1 || len(live[0].Dests) != 2 {
			t.Errorf("table %v, want one service with both servers", live)
		}
	})
}
