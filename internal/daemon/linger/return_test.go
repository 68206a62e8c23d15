package linger

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestOnlyAReturningNodeAwaitsTheMastersMessage(t *testing.T) {
	reports := func(state string, ago time.Duration) func(*nodeview.View) {
		return func(v *nodeview.View) {
			message := peermsg.Message{Routers: []peermsg.Router{{Name: "edge", State: state}}}
			v.Peers = []peermsg.Peer{{Message: message, Last: v.Now.Add(-ago)}}
		}
	}
	tests := map[string]struct {
		change func(*nodeview.View)
		awaits bool
	}{
		"no message":                    {func(*nodeview.View) {}, true},
		"the link is still down":        {func(v *nodeview.View) { v.Roles["edge"] = desired.Role{State: vrrp.Init} }, true},
		"a message from before a fault": {reports("backup", time.Second), true},
		"an outdated message":           {reports("master", time.Minute), true},
		"the message of the master":     {reports("master", 0), false},
		"a backup for some time":        {func(v *nodeview.View) { v.Now = v.Now.Add(MessageTimeout) }, false},
		"no linger":                     {func(v *nodeview.View) { v.Routers[0].Linger = 0 }, false},
		"a longer delay":                {func(v *nodeview.View) { v.Routers[0].PreemptDelay = time.Minute }, false},
	}
	for name, test := range tests {
		v := newPair(t, longest, longest).successor.view
		v.Peers = nil
		test.change(&v)
		if got := AwaitingMessage(v); (len(got) > 0) != test.awaits {
			t.Errorf("%s: the routers %q wait", name, got)
		}
	}
}
