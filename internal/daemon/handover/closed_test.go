package handover

import (
	"log/slog"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestRoleReturnsFromASuccessorThatServesNobody(t *testing.T) {
	tests := map[string]struct {
		closed string // on the successor
		lack   hindrance.Hindrance
		force  bool
		want   vrrp.State
	}{
		"the open port":          {closed: "80/tcp", want: vrrp.Master},
		"another port":           {closed: "81/tcp", want: vrrp.Backup},
		"a port without clients": {closed: "9100/tcp", want: vrrp.Backup},
		"a port with clients":    {closed: "5432/tcp", want: vrrp.Master},
		"a server that is down":  {lack: hindrance.Of(hindrance.ServerDown, "haproxy"), want: vrrp.Master},
		"with --force":           {closed: "80/tcp", force: true, want: vrrp.Backup},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			f := newFakeMaster()
			f.state.Config.Services = nil
			ports := doctor.Ports{Open: []string{"80/tcp", "5432/tcp", "9100/tcp"}, Used: []string{"5432/tcp"}}
			f.state.Inputs.Ports = map[string]doctor.Ports{"edge": ports}
			edge := peermsg.Router{
				Name: "edge", State: "master", Priority: 100, ClosedPorts: hindrance.NamesOf(test.closed),
			}
			edge.Lack = test.lack
			f.state.Peers = []peermsg.Peer{{
				Message: peermsg.Message{Node: "lvs2", Routers: []peermsg.Router{edge}},
				Last:    time.Now().Add(time.Hour),
			}}
			var background sync.WaitGroup
			env := nodeview.Env{
				Background: t.Context(),
				Go:         background.Go,
				Record:     func(journal.Event) {},
				Log:        slog.New(slog.DiscardHandler),
			}
			result, err := New(f, f, nil, env).Failover(t.Context(), api.FailoverRequest{Force: test.force})
			testenv.Must(t, err)
			background.Wait()
			if got := f.state.Roles["edge"].State; !result.Done || got != test.want {
				t.Errorf("%s: the failover is %+v, and the role %v, want %v", name, result, got, test.want)
			}
		})
	}
}
