package director

import (
	"os"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// An operator has reloaded the change on one node first, so only the other one changes. Only that one returns if it
// is not confirmed.
func TestNodeThatHadTheChangeKeepsIt(t *testing.T) {
	testenv.Simulation(t)
	for _, had := range []string{"lvs1", "lvs2"} {
		for _, by := range []string{"lvs1", "lvs2", "the clock"} {
			t.Run(had+" had it, undone by "+by, func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					p := startWithoutTLS(t)
					defer p.end()
					p.nodes[had].writeConfig(configText(51, 7))
					p.nodes[had].reconfigure(api.ReconfigureRequest{})
					if had == "lvs1" {
						p.nodes["lvs2"].writeConfig(configText(51, 7))
					}
					result := p.nodes["lvs2"].reconfigure(api.ReconfigureRequest{Pair: true})
					if !result.Applied || result.Until == nil {
						t.Fatalf("reload: %+v, want it applied until a deadline", result)
					}
					if result.Nodes[0].Until == nil || result.Nodes[1].Until != nil {
						t.Errorf("reload: %+v, want it to wait for a confirmation on the node that changes", result)
					}
					if by == "the clock" {
						settle(pairsync.DefaultConfirm + time.Second)
					} else {
						back := p.nodes[by].reconfigure(api.ReconfigureRequest{Previous: true})
						onOtherNode := len(back.Others) == 1
						otherHasChanged := by == had
						if !back.Applied || onOtherNode != otherHasChanged {
							t.Errorf("rollback: %+v, want it on the node that has changed", back)
						}
					}
					for name, n := range p.nodes {
						got := n.weights()
						runsChange := strings.HasPrefix(got, "7 ")
						hadChange := name == had
						if runsChange != hadChange {
							t.Errorf("running and in the file of %s is %s, want what it ran before the reload of the pair", name, got)
						}
					}
				})
			})
		}
	}
}

// A node that differs only in a comment gets the files too, and accepts the next change.
func TestCommentsAreCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		own := configText(51, 7) + "# a comment of this node\n"
		two.writeConfig(own)
		two.reconfigure(api.ReconfigureRequest{})
		for _, weight := range []int{7, 8} {
			one.writeConfig(configText(51, weight))
			result := one.reconfigure(api.ReconfigureRequest{Pair: true})
			if !result.Applied {
				t.Errorf("weight %d: %+v", weight, result)
			}
			p.confirm("lvs1")
			text, err := os.ReadFile(two.path)
			if err != nil || string(text) != configText(51, weight) {
				t.Errorf("weight %d: the file of lvs2 is %q, %v", weight, text, err)
			}
		}
		settle(pairsync.DefaultConfirm + time.Second)
		p.wantWeights("in the end", "8 8", "8 8")
	})
}

// The node on which a change was applied restarts before the confirmation, with the files of the change.
func TestRollbackAfterARestart(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true, Confirm: api.MillisecondsOf(time.Hour)})
		p.kill("lvs1")
		one.restarted = false
		p.start("lvs1")
		settle(election + 2*pairsync.ExchangeInterval)
		back := one.reconfigure(api.ReconfigureRequest{Previous: true})
		undoneThere := slices.Equal(back.Others, []api.Partnership{{Node: "lvs2"}})
		undoneHere := len(back.Changes) > 0
		if !undoneThere || undoneHere {
			t.Errorf("rollback: %+v, want it only on lvs2", back)
		}
		if got := two.weights(); got != "1 1" {
			t.Errorf("running and in the file of lvs2 is %s, want the previous configuration", got)
		}
	})
}

// After an unconfirmed change, the status names the way to apply the file on both nodes, until the file is corrected.
func TestCorrectedFileIsNoProblem(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		settle(pairsync.DefaultConfirm + 3*time.Second)
		const remedy = "haldir reload --pair applies that file on both nodes"
		got := one.problems()
		if !strings.Contains(got, fileDiffers) || !strings.Contains(got, remedy) {
			t.Errorf("problems %q, want how to apply the file", got)
		}
		_, err := one.director.backend.Confirm(t.Context(), api.ConfirmRequest{})
		if err == nil || !strings.Contains(err.Error(), "the last one was undone at") {
			t.Errorf("a late confirmation: %v, want it to name the rollback", err)
		}
		disk := make(chan struct{})
		one.mu.Lock()
		one.disk = disk
		one.mu.Unlock()
		one.writeConfig(configText(51, 1) + "# corrected\n")
		settle(time.Minute)
		one.mu.Lock()
		one.disk = nil
		if one.stuck != 1 {
			t.Errorf("the file was read %d times from a disk that hangs, want once", one.stuck)
		}
		one.mu.Unlock()
		close(disk)
		settle(3 * time.Second)
		if got := one.problems(); strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, but the file is corrected", got)
		}
	})
}

// The nodes stop hearing each other while a change waits, but can still connect.
func TestRollbackReachesANodeThatIsNotHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.wire.setCut(true)
		settle(3 * pairsync.ExchangeInterval)
		one.reconfigure(api.ReconfigureRequest{Previous: true})
		p.wantWeights("after the rollback", "1 7", "1 1")
	})
}

func TestMissedConfirmationArrivesBeforeTheDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.lines.setCut(true)
		settle(3 * pairsync.ExchangeInterval)
		alice := asUser(t.Context(), "alice")
		result, err := one.director.backend.Confirm(alice, api.ConfirmRequest{})
		if err != nil || len(result.Others) != 1 || result.Others[0].Problem == "" {
			t.Errorf("%+v, %v, want it to name lvs2", result, err)
		}
		p.lines.setCut(false)
		settle(3 * pairsync.ExchangeInterval)
		p.wantWeights("once the nodes talk again", "7 7", "7 7")
	})
}

func TestNodeThatHasJustStoppedIsAway(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		testenv.Must(t, p.nodes["lvs2"].stopDirector())
		settle(time.Second / 10)
		one.writeConfig(configText(51, 7))
		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		if !result.Applied || result.Nodes[1].Later == "" {
			t.Errorf("%+v, want lvs2 to follow later", result)
		}
	})
}

// The node had a configuration of its own, and has returned to it by a reboot.
func TestNodeThatDiesBeforeTheConfirmationFollows(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		two.writeConfig(configText(51, 3))
		two.reconfigure(api.ReconfigureRequest{})
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.kill("lvs2")
		two.restarted = false
		settle(3 * pairsync.ExchangeInterval)
		p.confirm("lvs1")
		p.start("lvs2")
		settle(3 * pairsync.ExchangeInterval)
		p.wantWeights("after its return", "7 7", "7 7")
	})
}
