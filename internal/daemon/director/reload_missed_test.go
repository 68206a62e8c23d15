package director

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
)

// A node that crashed after its half of a reload starts with its old files, and gets the new ones once they are
// confirmed. So does a node that was away all the time.
func TestNodeThatReturnsGetsTheConfiguration(t *testing.T) {
	for _, dies := range []string{"before", "after its half"} {
		t.Run(dies, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startWithFiles(t)
				defer p.end()
				one := p.nodes["lvs1"]
				two := p.nodes["lvs2"]
				reboot := func() {
					p.kill("lvs2")
					two.restarted = false
					settle(election)
				}
				if dies == "before" {
					reboot()
				}
				one.writeConfig(configText(51, 7))
				result := one.reconfigure(api.ReconfigureRequest{Pair: true})
				lastNode := result.Nodes[len(result.Nodes)-1]
				followsLater := lastNode.Later != ""
				wantLater := dies == "before"
				if !result.Applied || followsLater != wantLater {
					t.Errorf("reload: %+v", result)
				}
				if dies != "before" {
					reboot()
				}
				alice := asUser(t.Context(), "alice")
				kept, err := one.director.backend.Confirm(alice, api.ConfirmRequest{})
				if err != nil || len(kept.Others) != 1 || kept.Others[0].Problem == "" {
					t.Errorf("confirm: %+v, %v, want it to name lvs2", kept, err)
				}
				// The disk of the other node is full when it returns.
				obstacle := filepath.Join(two.path+".haldir-new", "in the way")
				if err := os.MkdirAll(obstacle, 0o700); err != nil {
					t.Fatal(err)
				}
				p.start("lvs2")
				settle(2 * pairsync.ExchangeInterval)
				p.wantWeights("after its return", "7 7", "7 1")
				got := two.problems()
				if !strings.Contains(got, "a restart returns to the previous configuration") {
					t.Errorf("problems %q do not say that the files are old", got)
				}
				if err := os.RemoveAll(filepath.Dir(obstacle)); err != nil {
					t.Fatal(err)
				}
				settle(2 * pairsync.ExchangeInterval)
				p.wantWeights("with room on the disk", "7 7", "7 7")
			})
		})
	}
}

// An operator has given a node a different configuration while it was away. It does not get that of the other node.
func TestNodeThatReturnsKeepsItsOwnConfiguration(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		p.kill("lvs2")
		two.restarted = false
		settle(election)
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.confirm("lvs1")
		two.writeConfig(configText(51, 9))
		p.start("lvs2")
		settle(retryFollow + 2*pairsync.ExchangeInterval)
		p.wantWeights("after its return", "7 7", "9 9")
		if got := one.problems(); !strings.Contains(got, "weight: 7 -> 9") {
			t.Errorf("problems %q do not show the difference", got)
		}
	})
}

// A node returns while a change waits to be confirmed. It gets the change right after the confirmation.
func TestNodeThatReturnsBeforeTheConfirmation(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		p.kill("lvs2")
		two.restarted = false
		settle(election)
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.start("lvs2")
		settle(2 * pairsync.ExchangeInterval)
		for name, n := range p.nodes {
			status, err := n.director.backend.Status(t.Context())
			if err != nil || !strings.HasPrefix(status.Pair.Remedy, "run haldir confirm") {
				t.Errorf("%s: %+v, %v, want the remedy to confirm the change", name, status.Pair, err)
			}
		}
		alice := asUser(t.Context(), "alice")
		result, err := two.director.backend.Confirm(alice, api.ConfirmRequest{})
		if err != nil || result.Follows != "lvs1" {
			t.Errorf("confirm: %+v, %v, want this node to follow lvs1", result, err)
		}
		settle(time.Second)
		p.wantWeights("right after the confirmation", "7 7", "7 7")
	})
}

// A node that has missed a change cannot apply it at first.
func TestMissedChangeIsTriedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		p.kill("lvs2")
		two.restarted = false
		settle(election)
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.start("lvs2")
		settle(2 * pairsync.ExchangeInterval)
		two.setFile(two.config, errors.New("the kernel does not answer"))
		p.confirm("lvs1")
		settle(2*retryFollow + pairsync.ExchangeInterval)
		p.wantWeights("while it cannot apply the change", "7 7", "1 1")
		refused := 0
		events, _ := two.events(0)
		for _, e := range events {
			if strings.Contains(e, "refused") {
				refused++
			}
		}
		if refused != 1 {
			t.Errorf("%d of the events %q are refusals, want one", refused, events)
		}
		two.setFile(two.config, nil)
		settle(retryFollow + 2*pairsync.ExchangeInterval)
		p.wantWeights("later", "7 7", "7 7")
	})
}
