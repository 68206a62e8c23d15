package nodeview

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestMaxPauseSkipsNoDelayBesideKeepalived(t *testing.T) {
	c := configtest.Pair("lvs1")
	c.VRRP[0].MaxPause = 2 * time.Second
	v := View{Index: NewIndex(c)}
	if got := v.Situation("edge").Settings.PauseTimeout; got != 0 {
		t.Errorf("without messages, a pause of %v skips the delay", got)
	}
	v.Peers = []peermsg.Peer{{Node: "lvs2"}}
	if v.Situation("edge").Settings.PauseTimeout == 0 {
		t.Error("with messages, no pause skips the delay")
	}
}
