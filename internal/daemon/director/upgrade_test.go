package director

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// supervisorMessages returns the kinds of the messages to the supervisor since the last call, without repetitions.
func (n *testNode) supervisorMessages() []string {
	var kinds []string
	for {
		synctest.Wait()
		select {
		case m := <-n.atSupervisor.Receive():
			kinds = append(kinds, m.Kind)
		default:
			return slices.Compact(kinds)
		}
	}
}

func TestDirectorIsReadyOnceSpeakerIsConfigured(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		got := n.supervisorMessages()
		if !slices.Equal(got, []string{supervisor.KindHello, supervisor.KindReady}) {
			t.Errorf("the supervisor got %q, want a hello and a report that the director is ready", got)
		}
		n.killDirector()
		n.killSpeaker()
		synctest.Wait()
		n.startDirector()
		settle(time.Minute)
		if got := n.supervisorMessages(); len(got) != 1 {
			t.Errorf("without a speaker the supervisor got %q, want only a hello", got)
		}
		n.startSpeaker()
		settle(time.Minute)
		if got := n.supervisorMessages(); len(got) != 1 || got[0] != supervisor.KindReady {
			t.Errorf("with a speaker the supervisor got %q, want a report that the director is ready", got)
		}
		n.killSpeaker()
		n.startSpeaker()
		got = n.supervisorMessages()
		if len(got) != 1 || got[0] != supervisor.KindReady {
			t.Errorf("with the next speaker the supervisor got %q, want another report that the director is ready", got)
		}
	})
}

func TestUpgradeNeedsConsentOfNextProgram(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := startMaster(t)
		defer n.end()
		n.supervisorMessages()
		n.director.Examine = func(context.Context) error { return errors.New("colour is unknown") }
		result, err := n.director.backend.Upgrade(t.Context())
		got := n.supervisorMessages()
		if err != nil || result.Refused != "colour is unknown" || len(got) > 0 {
			t.Errorf("result %+v, %v, and the supervisor got %q; want a refusal, and no message", result, err, got)
		}
		n.director.Examine = func(context.Context) error { return nil }
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		// The supervisor would answer by ending the director, but not in this test.
		result, err = n.director.backend.Upgrade(ctx)
		got = n.supervisorMessages()
		requested := slices.Equal(got, []string{supervisor.KindReady, supervisor.KindUpgrade})
		if !errors.Is(err, context.DeadlineExceeded) || result.Refused != "" || !requested {
			t.Errorf("result %+v, %v, and the supervisor got %q; want a ready director to request an upgrade",
				result, err, got)
		}
	})
}
