package status

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestRoleOfAnotherNodeIsKnownFromTheWire(t *testing.T) {
	now := time.Now()
	from := netip.MustParseAddr("192.0.2.1")
	c := configtest.Pair("lvs2")
	message := func(age time.Duration, r peermsg.Router) []peermsg.Peer {
		r.Name = "edge"
		return []peermsg.Peer{{
			From:    from,
			Last:    now.Add(-age),
			At:      now.Add(-age),
			Message: peermsg.Message{Node: "lvs1", ConfigDigest: c.Digest(), Routers: []peermsg.Router{r}},
		}}
	}
	master := desired.Role{State: vrrp.Master, Since: now.Add(-time.Hour)}
	backup := desired.Role{State: vrrp.Backup, Since: now.Add(-time.Hour)}
	tookOver := desired.Role{
		State:       vrrp.Master,
		Since:       now,
		MasterSince: now,
		Reason:      vrrp.ReasonMasterDown,
		Interval:    time.Second,
	}
	tests := map[string]struct {
		role    desired.Role
		peers   []peermsg.Peer
		adverts bool
		want    api.NodeRole
	}{
		"never heard": {
			role: master,
			want: api.NodeRole{State: "unknown", Hindrance: "no message from it"},
		},
		"only adverts": {
			role:    backup,
			adverts: true,
			want:    api.NodeRole{State: "master", Priority: 140, Advert: "192.0.2.1"},
		},
		"after a failover": {
			role:  master,
			peers: message(time.Second, peermsg.Router{State: "backup", Priority: 150, StateAgeMS: 5000, Ceded: true}),
			want:  api.NodeRole{State: "backup", Priority: 150, Configured: 150, For: 6000, AwaitsFailback: true},
		},
		"silent": {
			role:  master,
			peers: message(time.Minute, peermsg.Router{State: "backup", Priority: 150}),
			want:  api.NodeRole{State: "unknown", Configured: 150, Silent: 60000},
		},
		"has just died as master": {
			role:  tookOver,
			peers: message(time.Second, peermsg.Router{State: "master", Priority: 150}),
			want:  api.NodeRole{State: "unknown", Configured: 150, Silent: 1000},
		},
	}
	for name, test := range tests {
		v := View{Inputs: eligibility.Inputs{
			Now:    now,
			Since:  now.Add(-time.Hour),
			Config: c,
			Peers:  test.peers,
			Roles:  map[string]desired.Role{"edge": test.role},
		}}
		routers := []api.RouterStatus{{Name: "edge", State: vrrpstate.Of(test.role.State)}}
		if test.adverts {
			v.AdvertSenders = map[string]netip.Addr{"edge": from}
			routers[0].Peer = &api.PeerStatus{Address: from.String(), Priority: 140}
		}
		v.addNodes(routers, v.Facts())
		test.want.Node = "lvs1"
		if len(routers[0].Nodes) != 2 || routers[0].Nodes[0] != test.want {
			t.Errorf("%s: %+v, want first %+v", name, routers[0].Nodes, test.want)
		}
	}
}
