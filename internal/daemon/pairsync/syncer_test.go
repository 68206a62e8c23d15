package pairsync

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// fakeNode is lvs1 without a director.
type fakeNode struct {
	view  nodeview.View
	store *override.Store
}

func (n fakeNode) Visit(_ context.Context, f func(nodeview.View, *override.Store) error) error {
	return f(n.view, n.store)
}

func (fakeNode) RereadAdvertKeys(context.Context) {}

func (fakeNode) ReadMembers(context.Context, api.MembersRequest) ([]api.Member, error) {
	return nil, nil
}

func fakePair(t *testing.T) (*Syncer, fakeNode) {
	log := slog.New(slog.DiscardHandler)
	v := nodeview.View{Index: nodeview.NewIndex(configtest.Pair("lvs1")), Now: time.Now()}
	n := fakeNode{view: v, store: override.NewStore(nil, nil, log)}
	env := nodeview.Env{
		Background: t.Context(),
		Go:         func(f func()) { f() },
		Record:     func(journal.Event) {},
		Log:        log,
	}
	return &Syncer{node: n, env: env, configs: &configs{}}, n
}

func TestReinstalledNodeReturnsToItsMaintenance(t *testing.T) {
	p, n := fakePair(t)
	var got []api.MaintenanceRequest
	p.Maintenance = func(_ context.Context, request api.MaintenanceRequest) (api.MaintenanceResult, error) {
		got = append(got, request)
		return api.MaintenanceResult{Done: true}, nil
	}
	record := desired.Override{
		Real:     "lvs1",
		Stamp:    1,
		Override: api.Override{What: api.OverrideMaintenance, Ended: n.view.Now, Reason: "disk"},
	}
	exchange := api.Exchange{Node: "lvs2", At: n.view.Now, Overrides: desired.Overrides{record}}
	testenv.Must(t, overrides{p}.Merge(t.Context(), exchange, true /* answered */))
	want := []api.MaintenanceRequest{{On: true, Reason: "disk"}}
	if !slices.Equal(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}

func TestBackupReportsTheDrainOfTheMaster(t *testing.T) {
	p, n := fakePair(t)
	p.last.Store(&outcome{results: []api.Partnership{{Node: "lvs2"}}})
	theirs := desired.Override{
		Service:  "web",
		Real:     "192.0.2.12",
		Stamp:    1,
		Override: api.Override{What: api.OverrideDrain},
	}
	ours := theirs
	ours.Ended = n.view.Now // a backup ends a drain at its deadline, and knows no connections
	var notYet time.Time
	for _, ended := range []time.Time{notYet, n.view.Now} {
		theirs.Ended = ended
		theirs.Until = ended
		theirs.Left = 3
		exchange := api.Exchange{Node: "lvs2", At: n.view.Now, Overrides: desired.Overrides{theirs}}
		testenv.Must(t, overrides{p}.Merge(t.Context(), exchange, true /* answered */))
		got, others := p.DrainElsewhere(ours)
		hasEnded := !ended.IsZero()
		hasTheirCount := got.Left == theirs.Left
		if !got.Ended.Equal(ended) || !got.Until.Equal(ended) || hasTheirCount != hasEnded {
			t.Errorf("the master has ended it at %v: %+v", ended, got)
		}
		if len(others) != 1 {
			t.Errorf("the partners are %v, want one", others)
		}
	}
}

func TestChangeThatAnAbsentNodeWouldMissIsRefused(t *testing.T) {
	const file = "[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\n" +
		"priority = { a = 150, b = 100 }\naddresses = [\"192.0.2.1/24\"]\n"
	parse := func(text string) *config.Config {
		c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "a"})
		testenv.Must(t, err)
		return c
	}
	running := parse(file)
	moved := strings.Replace(file, "2.1/", "2.2/", 1)
	otherInterface := strings.Replace(file, "eth0", "eth1", 1)
	otherRouterID := strings.Replace(file, "51", "52", 1)
	tests := []struct{ next, theirs, want string }{
		{moved, running.Digest(), ""},
		{moved, "", "not known to run"},
		{file + "hmac = \"receive\"\n", running.Digest(), "second master"},
		{otherInterface, running.Digest(), "second master"},
		{otherRouterID, running.Digest(), "second master"},
		{file + "[api]\nlisten = \"127.0.0.1:9512\"\n", running.Digest(), "would not notice"},
	}
	for _, test := range tests {
		replaced := []string{running.Digest()}
		got := whyNotFollowed(running, parse(test.next), test.theirs, replaced)
		unexpected := test.want == "" && got != ""
		if unexpected || !strings.Contains(got, test.want) {
			t.Errorf("%s: %q, want %q", test.next, got, test.want)
		}
	}
}

func TestConnectionEndsWithItsKey(t *testing.T) {
	var current atomic.Pointer[tls.Config]
	current.Store(&tls.Config{})
	near, far := net.Pipe()
	defer near.Close()
	go func() { _, _ = far.Write([]byte("ab")) }()
	conn := keyedConn{Conn: near, current: &current, opened: current.Load()}
	data := make([]byte, 1)
	_, err := conn.Read(data)
	testenv.Must(t, err)
	current.Store(&tls.Config{})
	if n, err := conn.Read(data); n != 0 || !errors.Is(err, net.ErrClosed) {
		t.Errorf("read %d octets with a replaced key, %v", n, err)
	}
}

func TestDirectorThatNoPriorityNamesGetsNoOrders(t *testing.T) {
	p, n := fakePair(t)
	from := netip.MustParseAddr("192.0.2.9")
	n.view.Masters = []netip.Addr{from}
	n.view.AllPeers = []peermsg.Peer{{Node: "lvs9", From: from, Last: n.view.Now}}
	p.node = n
	var o outcome
	p.exchangeWithAll(t.Context(), &o)
	if !slices.Equal(o.results, []api.Partnership{{Node: "lvs2", Problem: silent}}) {
		t.Errorf("%+v, want only lvs2", o.results)
	}
}

func TestSilentPartnerIsNamedEvenIfNoPriorityNamesIt(t *testing.T) {
	p, n := fakePair(t)
	from := netip.MustParseAddr("192.0.2.2")
	longAgo := n.view.Now.Add(-time.Minute)
	n.view.Nodes = nil
	n.view.Masters = []netip.Addr{from}
	n.view.AllPeers = []peermsg.Peer{
		{Node: "lvs2", From: from, Last: longAgo},
		{Node: "without a key", From: from, Last: longAgo},
	}
	p.node = n
	p.configs.sync.partners = map[string]partnerInfo{"lvs2": {Address: from}}
	var o outcome
	p.exchangeWithAll(t.Context(), &o)
	if !slices.Equal(o.results, []api.Partnership{{Node: "lvs2", Problem: silent}}) {
		t.Errorf("%+v, want only lvs2", o.results)
	}
}
