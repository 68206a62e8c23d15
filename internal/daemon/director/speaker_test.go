package director

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestConfigurationNamesTheSpeakerThatItIsFor(t *testing.T) {
	ours, theirs := supervisor.Pipe()
	defer ours.Close()
	defer theirs.Close()
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{Speaker: ours})
	nextIsFor := func() int {
		d.syncSpeaker(d.view(time.Now()))
		var c speaker.Configure
		for m := range theirs.Receive() {
			if m.Kind == speaker.KindConfigure {
				testenv.Must(t, m.Decode(&c))
				break
			}
		}
		return c.For
	}

	d.adopt(speaker.State{PID: 7})
	if got := nextIsFor(); got != 7 {
		t.Errorf("the configuration is for process %d, want 7", got)
	}
	hello, err := json.Marshal(supervisor.Hello{PID: 8})
	testenv.Must(t, err)
	testenv.Must(t, d.handleSpeakerMessage(supervisor.Message{Kind: supervisor.KindHello, Body: hello}))
	if got := nextIsFor(); got != 8 {
		t.Errorf("after a hello, the configuration is for process %d, want 8", got)
	}
}
