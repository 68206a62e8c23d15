package stories

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// setUplink sets the tracked interface of a node, lo, up or down.
func (p *pair) setUplink(n *lab.Node, up bool) {
	p.t.Helper()
	link, err := n.NS.Links.LinkByName("lo")
	p.must(err)
	if up {
		p.must(n.NS.Links.LinkSetUp(link))
	} else {
		p.must(n.NS.Links.LinkSetDown(link))
	}
}

// If a tracker of the master fails, the master hands over, and takes its role back when the tracker
// recovers. No request is lost, and hooks run for each change.
func TestAFailingTrackerHandsOverWithoutLoss(t *testing.T) {
	told := filepath.Join(t.TempDir(), "told")
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.Extra = fmt.Sprintf(`track = [{ interface = "lo" }]
[vrrp.notify]
any = ["/bin/sh", "-c", 'echo "$HALDIR_NODE $3 $HALDIR_REASON" >>%s', "sh"]
user = "root"
`, told)
	p := newPair(t, spec)
	ctx := timeoutContext(t, patience)
	p.setUplink(p.d1, false)
	p.awaitServedBy("d2")
	p.awaitHolders(p.d2)
	mustAwait(ctx, t, "d1 to report the reason", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err != nil {
			return err
		}
		r := status.Routers[0]
		resigned := r.State == vrrpstate.Init && r.Ineligible == "tracker down"
		if !resigned || r.Trackers[0].Effect != "not eligible" {
			return fmt.Errorf("state %s, ineligible %q, tracker %+v", r.State, r.Ineligible, r.Trackers[0])
		}
		return nil
	})
	p.mark("back")
	p.setUplink(p.d1, true)
	p.awaitState(p.d1, "master")
	p.awaitServedBy("d1")
	p.awaitHolders(p.d1)
	reports := p.stopClient()
	for _, phase := range []string{"test", "back"} {
		for _, stream := range []string{"udp", "tcp"} {
			p.expectNoLoss(reports, stream, phase)
		}
	}
	// On a busy machine, d1 may leave the backup state before the hook for BACKUP starts.
	want := []string{"MASTER master silent", "FAULT tracker down", "MASTER took over from a lower priority"}
	mustAwait(ctx, t, "the notifications", func(context.Context) error {
		text, err := os.ReadFile(told)
		if err != nil {
			return err
		}
		var lines []string
		for line := range strings.Lines(string(text)) {
			mine, ok := strings.CutPrefix(strings.TrimSpace(line), "d1 ")
			if ok && !strings.HasPrefix(mine, "BACKUP ") {
				lines = append(lines, mine)
			}
		}
		if !slices.Equal(lines, want) {
			return fmt.Errorf("hooks of d1 ran for %q, want %q", lines, want)
		}
		return nil
	})
}
