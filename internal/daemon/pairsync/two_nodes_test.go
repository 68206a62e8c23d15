package pairsync

import (
	"context"
	"fmt"
	"log/slog"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/override"
	"github.com/haldir-lb/haldir/internal/daemon/reload"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/problems"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// testNode has a real Syncer and a real Reloader, but no director. It is also its own Link to the other node.
type testNode struct {
	reload.Node // nil, because its other methods are only needed with services
	*Syncer
	t     *testing.T
	path  string
	other *testNode
	away  bool
}

// fileWith returns a configuration file whose virtual address ends with host.
func fileWith(host int) string {
	return fmt.Sprintf(`[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = { a = 150, b = 100 }
addresses = ["192.0.2.%d/24"]
`, host)
}

// withTwoNodes runs a test with two nodes that run fileWith(1), and know each other.
func withTwoNodes(t *testing.T, test func(t *testing.T, a, b *testNode)) {
	synctest.Test(t, func(t *testing.T) {
		a := startNode(t, "a")
		b := startNode(t, "b")
		a.other, b.other = b, a
		a.exchange()
		b.exchange()
		test(t, a, b)
	})
}

func startNode(t *testing.T, name string) *testNode {
	log := slog.New(slog.DiscardHandler)
	n := &testNode{t: t, path: filepath.Join(t.TempDir(), "haldir.toml")}
	n.edit(1)
	env := nodeview.Env{
		Background: t.Context(),
		Go:         func(f func()) { go f() },
		Record:     func(journal.Event) {},
		Problems:   problems.NewSet(log),
		Log:        log,
	}
	state := statefile.StateFolder(t.TempDir(), env.Problems)
	t.Cleanup(synctest.Wait)

	loadOptions := load.Options{Node: name}
	reloadOptions := reload.Options{
		Path:        n.path,
		Reloading:   func() {},
		Ready:       func() {},
		RunFolder:   statefile.RunFolder(t.TempDir(), env.Problems),
		StateFolder: state,
		LoadTexts: func(texts []config.Text, _ config.HostValues) (*config.Config, error) {
			return load.Texts(texts, loadOptions)
		},
		Load: func(_ *config.Config, files []config.Text) (*config.Config, error) {
			if files == nil {
				return load.Files(n.path, loadOptions)
			}
			return load.Texts([]config.Text{{Name: n.path, Text: files[0].Text}}, loadOptions)
		},
	}
	reloader := reload.New(n, reloadOptions, env)
	_, err := reloader.First(false /* restarted */)
	testenv.Must(t, err)
	options := Options{
		Connect:     func(api.Partner, api.Admitter, nodeview.Env) Link { return n },
		Keys:        func() ([]secret.Key, error) { return nil, nil },
		Reloader:    reloader,
		LastMove:    func() uint64 { return 0 },
		StateFolder: state,
	}
	n.Syncer = New(n, options, env)
	return n
}

func (n *testNode) Visit(_ context.Context, f func(nodeview.View, *override.Store) error) error {
	running := n.Reloader.State().Config
	v := nodeview.View{Index: nodeview.NewIndex(running), Now: time.Now()}
	if !n.other.away {
		message := peermsg.Message{Node: n.other.name()}
		v.AllPeers = []peermsg.Peer{{Message: message, From: netip.MustParseAddr("192.0.2.200"), Last: v.Now}}
	}
	return f(v, override.NewStore(nil, nil, n.env.Log))
}

func (n *testNode) Preview(_ context.Context, running, _ *config.Config) (reload.Preview, error) {
	return reload.Preview{Inputs: eligibility.Inputs{Config: running}}, nil
}

func (n *testNode) Client(peermsg.Peer, string) api.Partner {
	if n.other.away {
		return unreachable{}
	}
	return n.other.Syncer
}

func (*testNode) Activate(context.Context, reload.Candidate) ([]string, error) { return nil, nil }
func (*testNode) AwaitHost(context.Context) (apply.Outcome, error)             { return apply.Outcome{}, nil }
func (*testNode) Outage(context.Context) (reload.Outage, error)                { return reload.Outage{}, nil }
func (*testNode) RereadAdvertKeys(context.Context)                             {}
func (*testNode) UseKeys([]secret.Key) error                                   { return nil }
func (*testNode) Close()                                                       {}
func (*testNode) Keyed() bool                                                  { return true }

// unreachable is a node that is away.
type unreachable struct{ api.Partner }

func (unreachable) Keep(context.Context) (api.ConfirmResult, error) {
	return api.ConfirmResult{}, syscall.EHOSTUNREACH
}

func (n *testNode) edit(host int) {
	text := fileWith(host)
	testenv.Must(n.t, os.WriteFile(n.path, []byte(text), 0o600))
}

// exchange exchanges records with the other node, and waits for the work that follows.
func (n *testNode) exchange() {
	n.ExchangeAll(n.t.Context())
	synctest.Wait()
}

// reloadPair applies fileWith(host) on both nodes.
func (n *testNode) reloadPair(host int) api.ReloadResult {
	n.edit(host)
	result, err := n.Reload(n.t.Context(), api.ReconfigureRequest{Pair: true})
	testenv.Must(n.t, err)
	return result
}

func (n *testNode) confirm() api.ConfirmResult {
	result, err := n.Confirm(n.t.Context())
	testenv.Must(n.t, err)
	return result
}

// hosts identifies the files of a node by their arguments of fileWith.
type hosts struct{ runs, onDisk int }

// wantFiles checks which file the node runs, and which one it has on its disk.
func (n *testNode) wantFiles(want hosts) {
	n.t.Helper()
	running := n.Reloader.State().Config
	if got := running.Texts[0].Text; got != fileWith(want.runs) {
		n.t.Errorf("%s runs\n%swant the address 192.0.2.%d", n.name(), got, want.runs)
	}
	got, err := os.ReadFile(n.path)
	testenv.Must(n.t, err)
	if string(got) != fileWith(want.onDisk) {
		n.t.Errorf("the file of %s is\n%swant the address 192.0.2.%d", n.name(), got, want.onDisk)
	}
}

func TestChangeIsInstalledOnThePartnerOnlyWhenConfirmed(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, a, b *testNode) {
		result := a.reloadPair(2)
		if !result.Applied || result.Until == nil {
			t.Fatalf("the change does not wait to be confirmed: %+v", result)
		}
		b.wantFiles(hosts{runs: 2, onDisk: 1})
		a.confirm()
		b.wantFiles(hosts{runs: 2, onDisk: 2})
	})
}

func TestRollbackOnThePartnerUndoesBothNodes(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, a, b *testNode) {
		a.reloadPair(2)
		_, err := b.RollBack(t.Context(), api.ReconfigureRequest{Previous: true})
		testenv.Must(t, err)
		a.wantFiles(hosts{runs: 1, onDisk: 2})
		b.wantFiles(hosts{runs: 1, onDisk: 1})
	})
}

func TestEditOnThePartnerStopsTheChange(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, a, b *testNode) {
		b.edit(3)
		result := a.reloadPair(2)
		if len(result.Errors) != 1 || !strings.Contains(result.Errors[0], "run haldir reload on b") {
			t.Errorf("the errors are %q, want the edit on b", result.Errors)
		}
		a.wantFiles(hosts{runs: 1, onDisk: 2})
		b.wantFiles(hosts{runs: 1, onDisk: 3})
	})
}

func TestNodeThatWasAwayFollowsAtItsReturn(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, a, b *testNode) {
		b.away = true
		a.reloadPair(2)
		others := a.confirm().Others
		if len(others) != 1 || others[0].Problem != silent {
			t.Errorf("the partners are %+v, want b as silent", others)
		}
		b.wantFiles(hosts{runs: 1, onDisk: 1})

		b.away = false
		b.exchange()
		b.exchange() // installs the files
		b.wantFiles(hosts{runs: 2, onDisk: 2})
	})
}

func TestNodeThatWasAwayDoesNotFollowAfterAChangeOfOneNode(t *testing.T) {
	withTwoNodes(t, func(t *testing.T, a, b *testNode) {
		b.away = true
		a.reloadPair(2)
		a.confirm()
		a.edit(3)
		result, err := a.Reloader.Reconfigure(t.Context(), api.ReconfigureRequest{}, reload.ThisNode)
		testenv.Must(t, err)
		losses := strings.Join(result.Losses, "\n")
		if !strings.Contains(losses, "b will no longer follow") {
			t.Errorf("the warnings are %q, want one about b", losses)
		}

		b.away = false
		b.exchange()
		b.wantFiles(hosts{runs: 1, onDisk: 1})
		if len(b.Report().Different["a"]) == 0 {
			t.Error("b does not report that the configuration of a differs")
		}
	})
}

func (n *testNode) ReadMembers(context.Context, api.MembersRequest) ([]api.Member, error) {
	return nil, nil
}
