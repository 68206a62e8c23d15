package director

import (
	"context"
	"fmt"
	"slices"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// ledger records what the two nodes do with a kind of resource that the director does not know.
type ledger struct {
	mu    sync.Mutex
	lines []string
}

func (l *ledger) take() []string {
	l.mu.Lock()
	defer l.mu.Unlock()
	lines := l.lines
	l.lines = nil
	return lines
}

// testDriver gives each block a resource, which takes a second to come or go.
type testDriver struct {
	*ledger
	spec resource.Spec
}

func (d testDriver) Describe(*config.VRRP) (resource.Spec, bool) { return d.spec, true }

func (testDriver) Leftover(config.VRRP, *config.Config) (config.VRRP, bool) {
	return config.VRRP{}, false
}

func (testDriver) Report(resource.Job, resource.Outcome) []journal.Event { return nil }

func (d testDriver) Run(ctx context.Context, j resource.Job) error {
	if err := syncx.Sleep(ctx, time.Second); err != nil {
		return err
	}
	verb := "gets"
	if j.Goal == resource.Away {
		verb = "frees"
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.lines = append(d.lines, fmt.Sprint(j.Node, " ", verb, " ", j.Spec.Name))
	return nil
}

// A further kind of resource needs only a driver. It then moves in the right order, whatever the cause.
func TestDriverOfAnotherKindFollowsTheRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		l := &ledger{}
		segment := &applytest.Segment{}
		p := startPairWith(t, func(n *testNode) {
			n.host.Segment = segment
			n.drivers = []resource.Driver{
				testDriver{l, resource.Spec{Mode: resource.Exclusive, Name: "the disk"}},
				testDriver{l, resource.Spec{Mode: resource.Pulled, Name: "the name"}},
			}
		})
		defer p.end()
		l.take()
		wantMove := func(cause, from, to string) {
			t.Helper()
			settle(2 * election)
			want := []string{to + " gets the name", from + " frees the disk", to + " gets the disk"}
			if got := l.take(); !slices.Equal(got, want) {
				t.Errorf("%s: %q, want %q", cause, got, want)
			}
		}
		result, err := p.nodes["lvs1"].director.backend.Failover(t.Context(), api.FailoverRequest{})
		if err != nil || !result.Done {
			t.Errorf("failover: %+v, %v", result, err)
		}
		wantMove("a failover", "lvs1", "lvs2")
		testenv.Must(t, p.nodes["lvs2"].stopDirector())
		wantMove("a stop", "lvs2", "lvs1")
	})
}
