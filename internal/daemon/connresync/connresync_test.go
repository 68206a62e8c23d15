package connresync

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

func viewOf(c *config.Config, state vrrp.State) nodeview.View {
	return nodeview.View{
		Index: nodeview.NewIndex(c),
		Now:   time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC),
		Roles: map[string]desired.Role{"edge": {State: state}},
	}
}

func TestCopyFollowsWhenTheOtherTableLacksEntries(t *testing.T) {
	backup := []peermsg.Router{{Name: "edge", State: "backup"}}
	master := []peermsg.Router{{Name: "edge", State: "master"}}
	steps := []struct {
		name    string
		message peermsg.Message
		want    bool
	}{
		{"it starts", peermsg.Message{RunID: "a", Routers: backup, Unchecked: []string{"web"}}, true},
		{"it has checked its servers", peermsg.Message{RunID: "a", Routers: backup}, true},
		{"nothing happens", peermsg.Message{RunID: "a", Routers: backup}, false},
		{"it takes over", peermsg.Message{RunID: "a", Routers: master}, false},
		{"it lingers", peermsg.Message{
			RunID:   "a",
			Routers: backup,
			Lingers: []peermsg.Linger{{State: peermsg.LingerLingers}},
		}, false},
		{"it removes its services", peermsg.Message{RunID: "a", Routers: backup}, true},
		{"it restarts", peermsg.Message{RunID: "b", Routers: backup}, true},
	}
	v := viewOf(configtest.ConnectionSync("lvs1"), vrrp.Backup)
	var s Schedule
	for _, step := range steps {
		v.Peers = []peermsg.Peer{{Message: step.message, Last: v.Now}}
		var early, work Work
		s, early = s.Advance(v, false)
		v.Now = v.Now.Add(settleTime)
		s, work = s.Advance(v, false)
		if early.Send || work.Send != step.want {
			t.Errorf("%s: %+v at once and %+v later, want a later copy: %v", step.name, early, work, step.want)
		}
	}
}

func TestEachTakeoverBindsOnce(t *testing.T) {
	v := viewOf(configtest.ConnectionSync("lvs1"), vrrp.Master)
	s, first := Schedule{}.Advance(v, false)
	_, second := s.Advance(v, false)
	_, withoutSync := Schedule{}.Advance(viewOf(configtest.Pair("lvs1"), vrrp.Master), false)
	if !first.Bind || second.Bind || withoutSync.Bind {
		t.Errorf("the work is %+v, then %+v, and %+v without the sync", first, second, withoutSync)
	}
}

func TestBindingIsRepeatedOnceAndThenWhileItIsUnsettled(t *testing.T) {
	v := viewOf(configtest.ConnectionSync("lvs1"), vrrp.Master)
	for _, unsettled := range []int{0, 5} {
		var s Schedule
		var work Work
		var seconds []int
		for second := range 300 {
			v.Now = v.Now.Add(time.Second)
			if s, work = s.Advance(v, false); work.Bind {
				s = s.Bound(v.Now, len(seconds) < unsettled)
				seconds = append(seconds, second)
			}
		}
		if want := []int{0, 5, 15, 35, 65, 95}[:max(2, unsettled+1)]; !slices.Equal(seconds, want) {
			t.Errorf("with %d unsettled copies: %v, want %v", unsettled, seconds, want)
		}
	}
}

func TestNewMasterWatchesUntilNothingCanReviveAConnection(t *testing.T) {
	for lingerSeconds, want := range map[int]int{0: 11, 30: 35} {
		v := viewOf(configtest.ConnectionSync("lvs1"), vrrp.Master)
		var s Schedule
		var work Work
		watched := 0
		for second := range 100 {
			v.Now = v.Now.Add(time.Second)
			inTransit := second < lingerSeconds || second > 50 // the second time, it hasn't taken over
			if s, work = s.Advance(v, inTransit); work.Bind {
				s = s.Bound(v.Now, false)
			}
			if s.Watching() {
				watched++
			}
		}
		if watched != want {
			t.Errorf("with a linger of %d s, it watches for %d s, want %d", lingerSeconds, watched, want)
		}
	}
}

func TestEveryCopyCorrectsRevivedEntries(t *testing.T) {
	c := configtest.ConnectionSync("lvs1")
	v := viewOf(c, vrrp.Master)
	v.Roles["edge"] = desired.Role{State: vrrp.Master, MasterSince: v.Now}
	// If the client closed before this node's latest takeover, the other node may have seen it use the port again.
	for revived, closedAt := range map[bool]time.Time{true: v.Now.Add(time.Second), false: v.Now.Add(-time.Second)} {
		watch := func(_ ipvsctl.Connection, since time.Time) bool { return closedAt.After(since) }
		selection := Select(v, desired.Lingering{}).Correcting(watch)
		binding := selection.Bind(v, nil)
		entry := ipvsctl.Connection{
			Protocol: ipvsctl.TCP,
			Client:   netip.MustParseAddrPort("198.51.100.7:40000"),
			Virtual:  c.Services[0].Listen[0],
			State:    "ESTABLISHED",
			Learned:  true,
		}
		sent, _ := selection.Any(entry)
		bound, _ := binding.Select(entry)
		corrected, picked := selection.Revived(entry)
		if got := []bool{sent.Closed, bound.Closed, corrected.Closed, picked}; slices.Contains(got, !revived) {
			t.Errorf("if revived is %v, the copies have %v", revived, got)
		}
		if binding.Unsettled == revived {
			t.Errorf("if revived is %v and the real server is missing, Unsettled is %v", revived, binding.Unsettled)
		}
	}
}

func TestNodeThatOnlyLingersCorrectsNothing(t *testing.T) {
	c := configtest.ConnectionSync("lvs1")
	v := viewOf(c, vrrp.Backup)
	v.Roles["edge"] = desired.Role{State: vrrp.Backup, Since: v.Now}
	lingering := desired.Lingering{Services: map[ipvsctl.ServiceKey]desired.KeptService{configtest.WebKey: {}}}
	selection := Select(v, lingering).Correcting(func(ipvsctl.Connection, time.Time) bool { return true })
	service, sent := selection.Any(ipvsctl.Connection{Protocol: ipvsctl.TCP, Virtual: c.Services[0].Listen[0]})
	if !sent || service.Closed {
		t.Errorf("the copy has %+v, %v, although this node doesn't see the clients' SYNs", service, sent)
	}
}

func TestSelectionHasOnlyTheEntriesOfOwnServices(t *testing.T) {
	at := netip.MustParseAddrPort
	c := configtest.ConnectionSync("lvs1")
	marked := c.Services[0]
	marked.FWMark = 7
	marked.Listen = []netip.AddrPort{at("192.0.2.100:8000")}
	vip := marked.Listen[0].Addr()
	marked.Marked = []config.Range{{From: vip, To: vip, FromPort: 8000, ToPort: 8099}}
	c.Services = append(c.Services, marked)
	tests := []struct {
		protocol ipvsctl.Protocol
		virtual  string
		want     bool
		mark     uint32
	}{
		{ipvsctl.TCP, "192.0.2.100:80", true, 0},
		{ipvsctl.UDP, "192.0.2.100:80", false, 0},
		{ipvsctl.TCP, "192.0.2.101:80", false, 0},
		{ipvsctl.TCP, "192.0.2.100:8099", true, 7},
		{0, "0.0.0.7:0", true, 7},
		{0, "0.0.0.7:65535", false, 7},
	}
	master := Select(viewOf(c, vrrp.Master), desired.Lingering{})
	for _, test := range tests {
		entry := ipvsctl.Connection{Protocol: test.protocol, Virtual: at(test.virtual)}
		service, got := master.Any(entry)
		if got != test.want || service.FWMark != test.mark {
			t.Errorf("%+v: %+v, %v", test, service, got)
		}
		if _, learned := master.Bind(viewOf(c, vrrp.Master), nil).Select(entry); learned {
			t.Errorf("%+v counts as learned", test)
		}
	}

	backup := viewOf(c, vrrp.Backup)
	lingering := desired.Lingering{Services: map[ipvsctl.ServiceKey]desired.KeptService{configtest.WebKey: {}}}
	if !Select(backup, desired.Lingering{}).Empty() || Select(backup, lingering).Empty() {
		t.Error("a backup has to copy its services only while they linger")
	}
}

func TestNodeThatIsARealServerCopiesOnceMoreAsItLeaves(t *testing.T) {
	for _, serves := range []bool{false, true} {
		c := configtest.ConnectionSync("lvs1")
		if serves {
			c.OwnServers = []netip.Addr{c.Services[0].Real[0].Address}
		}
		s, _ := Schedule{}.Advance(viewOf(c, vrrp.Master), false)
		s, first := s.Advance(viewOf(c, vrrp.Leaving), false)
		if _, second := s.Advance(viewOf(c, vrrp.Leaving), false); first.Send != serves || second.Send {
			t.Errorf("as a real server: %v, the work is %+v and then %+v", serves, first, second)
		}
	}
}

func TestNodeThatIsARealServerCopiesBeforeItIsPreempted(t *testing.T) {
	c := configtest.ConnectionSync("lvs1")
	c.OwnServers = []netip.Addr{c.Services[0].Real[0].Address}
	v := viewOf(c, vrrp.Master)
	v.Peers = []peermsg.Peer{{Routers: []peermsg.Router{{Name: "edge"}}, Last: v.Now}}
	s, _ := Schedule{}.Advance(v, false)
	v.Peers[0].Routers[0].Preempts = true
	s, first := s.Advance(v, false)
	if _, second := s.Advance(v, false); !first.Send || second.Send {
		t.Errorf("the work is %+v and then %+v, want one copy", first, second)
	}
}
