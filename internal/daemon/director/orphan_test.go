package director

import (
	"errors"
	"net"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// When the supervisor dies, its links end. The director must still hand over.
func TestDeathOfTheSupervisorIsAPlannedStop(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		_ = n.atSupervisor.Close()
		_ = n.atChecker.Close() // a checker exits at once
		settle(time.Millisecond)
		close(n.orphaned)
		settle(500 * time.Millisecond)
		if !n.holdsVIP() {
			t.Error("the address went before a successor could be heard")
		}
		if err := n.endDirector(); err != nil {
			t.Errorf("the director ended with %v, want an orderly end", err)
		}
		if n.holdsVIP() {
			t.Error("the address is still there")
		}
		live, _ := n.host.Table(t.Context())
		if len(live) != 0 || n.host.Sysctls != nil {
			t.Errorf("left: services %v, sysctls %v", live, n.host.Sysctls)
		}
	})
}

// No process can hand over any more, and none will be restarted.
func TestDeathOfTheSupervisorAndTheSpeaker(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killSpeaker()
		_ = n.atSpeaker.Close()
		if err := n.endDirector(); err == nil {
			t.Error("the director ended without an error")
		}
		if n.holdsVIP() {
			t.Error("the address is still there")
		}
	})
}

// failingListener fails on demand.
type failingListener struct {
	silentListener
	fail chan struct{}
}

func (l *failingListener) Accept() (net.Conn, error) {
	select {
	case <-l.fail:
		return nil, applytest.ErrTest
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// If a part of the director fails, the process exits, and the next one adopts the state of the host. The speaker
// stays master.
func TestBrokenPartIsACrash(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		fail := make(chan struct{})
		n := startAlone(t, func(n *testNode) {
			n.listen = func(string) (net.Listener, error) {
				return &failingListener{
					silentListener: silentListener{closed: make(chan struct{})},
					fail:           fail,
				}, nil
			}
		})
		defer n.end()
		settle(2 * election)
		n.host.Did()
		close(fail)
		if err := n.endDirector(); !errors.Is(err, applytest.ErrTest) {
			t.Errorf("the director ended with %v, want %v", err, applytest.ErrTest)
		}
		wantCalls(t, n.host, "after the API broke")
		n.killDirector() // the next director uses its links
		n.listen = listenToNobody
		n.startDirector()
		settle(20 * time.Second)
		wantCalls(t, n.host, "after the restart", "announce 192.0.2.100")
	})
}

// A director that has just replaced a dead one does not wait for a speaker that has ended with the supervisor. Until it
// ends, haldir cannot start again.
func TestDeathOfTheSupervisorAndTheSpeakerDuringAStart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.killDirector()
		n.killSpeaker()
		now := time.Now()
		children := []supervisor.Child{
			{Role: supervisor.Speaker, PID: 1, Since: now.Add(-time.Hour)},
			{Role: supervisor.Director, PID: 2, Since: now},
		}
		err := n.atSupervisor.Send(supervisor.KindChildren, "", supervisor.Children{Children: children})
		if err != nil {
			t.Fatal(err)
		}
		n.startDirector()
		settle(time.Millisecond)
		for _, l := range []supervisor.Link{n.atSupervisor, n.atChecker, n.atSpeaker} {
			_ = l.Close()
		}
		close(n.orphaned)
		if err := n.endDirector(); err == nil {
			t.Error("the director ended without an error")
		}
		if took := time.Since(now); took > helloTimeout {
			t.Errorf("it ended after %v, want %v at most", took, helloTimeout)
		}
	})
}
