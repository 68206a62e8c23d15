package director

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// configText returns a configuration like that of configtest.Pair.
func configText(routerID, weight int) string {
	return fmt.Sprintf(`
[[vrrp]]
name = "edge"
interface = "eth0"
router_id = %d
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
check = { type = "tcp" }

[[service.real]]
address = "192.0.2.11"
weight = %d
[[service.real]]
address = "192.0.2.12"
`, routerID, weight)
}

// startWithFiles starts a pair with the same key and the same real file on both nodes.
func startWithFiles(t *testing.T) *pairOfNodes { return startWithFilesOn(t, nil) }

// startWithoutTLS is startWithFiles for tests that wait for minutes, and don't disturb the connections between the
// nodes. The handshakes would take two thirds of their time.
func startWithoutTLS(t *testing.T) *pairOfNodes {
	return startWithFilesOn(t, &simulatedNetwork{trouble: sound, links: make(map[string]*simulatedLink)})
}

// startWithFilesOn connects the nodes through network, or with TLS if that's nil.
func startWithFilesOn(t *testing.T, network *simulatedNetwork) *pairOfNodes {
	segment := &applytest.Segment{}
	p := startPairWith(t, func(n *testNode) {
		if network != nil {
			n.streams = network.connector(n.config.Node)
		}
		n.host.Segment = segment
		n.path = filepath.Join(t.TempDir(), "haldir.toml")
		n.adverts = n.keys
		n.writeConfig(configText(51, 1))
	})
	p.lines.setKeys("192.0.2.1", pairKey)
	p.lines.setKeys("192.0.2.2", pairKey)
	for _, n := range p.nodes {
		n.sendVerdict(configtest.Web1, healthcheck.Up)
		n.sendVerdict(configtest.Web2, healthcheck.Up)
	}
	settle(2 * pairsync.ExchangeInterval)
	return p
}

func (n *testNode) writeConfig(text string) {
	n.t.Helper()
	if err := os.WriteFile(n.path, []byte(text), 0o600); err != nil {
		n.t.Fatal(err)
	}
}

// weights returns the weight of the first real server in the running configuration and in the file, as
// "RUNNING FILE".
func (n *testNode) weights() string {
	n.t.Helper()
	var running *config.Config
	n.onLoop(func() { running = n.director.index.Config })
	file, err := load.Files(n.path, load.Options{Node: running.Node})
	if err != nil {
		n.t.Fatal(err)
	}
	return fmt.Sprint(firstWeight(running), firstWeight(file))
}

// firstWeight returns the weight of the first real server.
func firstWeight(c *config.Config) uint32 { return c.Services[0].Real[0].Weight }

// wantWeights compares the weights of lvs1 and lvs2. "7 1" means that 7 is running, and that the file has 1.
func (p *pairOfNodes) wantWeights(when, one, two string) {
	p.Helper()
	a := p.nodes["lvs1"].weights()
	b := p.nodes["lvs2"].weights()
	if a != one || b != two {
		p.Errorf("%s: running and in the file is %s on lvs1, %s on lvs2; want %s and %s", when, a, b, one, two)
	}
}

func (p *pairOfNodes) confirm(name string) {
	p.Helper()
	alice := asUser(p.Context(), "alice")
	result, err := p.nodes[name].director.backend.Confirm(alice, api.ConfirmRequest{})
	failed := func(o api.Partnership) bool {
		return o.Problem != "" && o.Problem != api.PartnerSilent
	}
	if err != nil || slices.ContainsFunc(result.Others, failed) {
		p.Errorf("confirm: %+v, %v", result, err)
	}
}

func nodesOf(r api.ReloadResult) (names []string) {
	for _, n := range r.Nodes {
		names = append(names, n.Node)
	}
	return names
}

func TestReloadOfBothNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.writeConfig(configText(51, 7))
		check := one.reconfigure(api.ReconfigureRequest{Pair: true, DryRun: true})
		want := []string{`service "web": real server 192.0.2.11: weight: 1 -> 7`}
		if !slices.Equal(nodesOf(check), []string{"lvs2", "lvs1"}) {
			t.Fatalf("dry run: %+v, want the backup first, then the master", check)
		}
		for _, n := range check.Nodes {
			if !slices.Equal(n.Changes, want) {
				t.Fatalf("dry run on %s: %q, want %q", n.Node, n.Changes, want)
			}
		}
		p.wantWeights("after a dry run", "1 7", "1 1")

		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		appliedInOrder := result.Applied && slices.Equal(nodesOf(result), nodesOf(check))
		if !appliedInOrder || result.Nodes[0].Until == nil || result.Nodes[1].Until == nil {
			t.Errorf("reload: %+v, want it applied in the same order until it is confirmed", result)
		}
		p.wantWeights("before it is confirmed", "7 7", "7 1")
		settle(10 * time.Millisecond)
		if got := one.problems() + two.problems(); strings.Contains(got, "different configuration") {
			t.Errorf("problems %q right after the reload, but both run the same", got)
		}
		again := two.reconfigure(api.ReconfigureRequest{Pair: true})
		if again.Applied {
			t.Errorf("a second change was applied before the first was confirmed: %+v", again)
		}
		p.wantWeights("after a refused change of the other node", "7 7", "7 1")
		settle(pairsync.DefaultConfirm + time.Second)
		p.wantWeights("without a confirmation", "1 7", "1 1")
		got := two.problems()
		if strings.Contains(got, "different configuration") || strings.Contains(got, fileDiffers) {
			t.Errorf("problems %q, but both run the same again, which is that of the file", got)
		}

		one.reconfigure(api.ReconfigureRequest{Pair: true})
		back := one.reconfigure(api.ReconfigureRequest{Previous: true})
		if !slices.Equal(back.Others, []api.Partnership{{Node: "lvs2"}}) {
			t.Errorf("rollback: %+v, want it on lvs2 as well", back)
		}
		p.wantWeights("after a rollback", "1 7", "1 1")

		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.confirm("lvs2")
		settle(pairsync.DefaultConfirm + time.Second)
		p.wantWeights("confirmed on the other node", "7 7", "7 7")

		// A change of one node stays there, and both show what is different.
		two.writeConfig(configText(51, 9))
		two.reconfigure(api.ReconfigureRequest{})
		settle(3 * pairsync.ExchangeInterval)
		p.wantWeights("after a change of one node", "7 7", "9 9")
		const difference = `lvs2 differs from this node: service "web": real server 192.0.2.11: weight: 7 -> 9`
		if got := one.problems(); !strings.Contains(got, difference) {
			t.Errorf("problems %q do not show the difference", got)
		}
	})
}

// A node reloads while it waits for the answer of another one. That answer has no files, because both configurations
// were the same when it was made. The node must still report the difference.
func TestReloadDuringAnExchange(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		running := one.director.reloader.State().Config
		exchange := api.Exchange{Node: "lvs1", Digest: running.Digest()}
		answer, err := two.director.pairSync.Exchange(t.Context(), exchange)
		testenv.Must(t, err)
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{})
		for _, shared := range one.director.pairSync.Shared {
			testenv.Must(t, shared.Merge(t.Context(), answer, true))
		}
		settle(2 * pairsync.ExchangeInterval)
		if got := one.problems(); !strings.Contains(got, "weight: 7 -> 1") {
			t.Errorf("problems %q do not show the difference", got)
		}
	})
}

func TestReloadIsRefusedOnBothNodes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		wantRefusal := func(when, want string) {
			t.Helper()
			result := one.reconfigure(api.ReconfigureRequest{Pair: true})
			if result.Applied || !mentions(result.Errors, want) {
				t.Errorf("%s: %+v, want it refused: %s", when, result, want)
			}
		}
		one.writeConfig(configText(51, 7))
		two.setFile(two.config, errors.New("eth1 does not exist"))
		wantRefusal("a file that the other node refuses", "lvs2: eth1 does not exist")
		two.setFile(two.config, nil)
		p.wantWeights("after that", "1 7", "1 1")

		enforcing := strings.Replace(configText(51, 7), "router_id", "hmac = \"enforce\"\nrouter_id", 1)
		one.writeConfig(enforcing)
		wantRefusal("signed adverts at once", `reload all nodes with hmac = "receive", then`)
		one.writeConfig(configText(52, 7))
		wantRefusal("another router_id", `virtual router "edge" would have two masters`)
		status, err := one.director.backend.Status(t.Context())
		if err != nil || !mentions(status.Problems, "the last reload was refused") {
			t.Errorf("the problems after a refusal are %q, %v", status.Problems, err)
		}
		errs := one.reconfigure(api.ReconfigureRequest{}).Errors
		const placeAndCause = `haldir.toml:2:1: vrrp "edge": lvs1 and lvs2 would both be master`
		if len(errs) != 1 || !strings.Contains(errs[0], placeAndCause) {
			t.Errorf("another router_id only on this node: %q, want the place and the cause", errs)
		}
		p.wantWeights("after that", "1 7", "1 1")
		two.maintain(api.MaintenanceRequest{On: true})
		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		if !result.Applied {
			t.Errorf("another router_id with one node in maintenance: %+v", result)
		}
		p.confirm("lvs1")
		two.maintain(api.MaintenanceRequest{})
		settle(3 * election) // lvs1 takes the address back
		if !one.holdsVIP() || two.holdsVIP() {
			t.Errorf("afterwards lvs1 holds the address: %v, lvs2: %v", one.holdsVIP(), two.holdsVIP())
		}
	})
}

// An operator has edited the file of the other node, but not loaded it yet.
func TestReloadOfBothNodesKeepsOtherEdits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		one.writeConfig(configText(51, 7))
		two.writeConfig(configText(51, 9))
		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		want := "lvs2: " + two.path +
			" has changes that are not loaded, and that would be lost " +
			"(remedy: run haldir reload on lvs2, or copy the file of lvs1 there)"
		if result.Applied || !slices.Equal(result.Errors, []string{want}) {
			t.Errorf("reload: %+v, want it refused: %s", result, want)
		}
		p.wantWeights("after that", "1 7", "1 9")

		two.reconfigure(api.ReconfigureRequest{})
		result = one.reconfigure(api.ReconfigureRequest{Pair: true})
		if !result.Applied {
			t.Errorf("with the edit loaded: %+v", result)
		}
		two.writeConfig(configText(51, 8)) // edited before the confirmation
		p.confirm("lvs1")
		p.wantWeights("after the confirmation", "7 7", "7 8")
		if got := two.problems(); !strings.Contains(got, "has changes that are not loaded") {
			t.Errorf("problems %q do not say why the files are not installed", got)
		}
		two.writeConfig(configText(51, 7)) // as on the other node
		settle(2 * pairsync.ExchangeInterval)
		if got := two.problems(); strings.Contains(got, "not loaded") {
			t.Errorf("problems %q, but the file is that of the other node", got)
		}
	})
}

// Operators on both nodes apply different files at the same moment. In the end, both nodes run the same configuration.
func TestCrossingReloadsLeaveOneConfiguration(t *testing.T) {
	for delay := time.Duration(0); delay <= 20*time.Millisecond; delay += 5 * time.Millisecond {
		synctest.Test(t, func(t *testing.T) {
			p := startWithoutTLS(t)
			defer p.end()
			var done sync.WaitGroup
			for i, name := range []string{"lvs1", "lvs2"} {
				done.Go(func() {
					if name == "lvs2" {
						time.Sleep(delay)
					}
					n := p.nodes[name]
					weight := 7 + i
					n.writeConfig(configText(51, weight))
					alice := asUser(t.Context(), "alice")
					_, _ = n.director.backend.Reconfigure(alice, api.ReconfigureRequest{Pair: true})
				})
			}
			done.Wait()
			runningWeights := func() (all []uint32) {
				for _, name := range []string{"lvs1", "lvs2"} {
					n := p.nodes[name]
					var weight uint32
					n.onLoop(func() { weight = firstWeight(n.director.index.Config) })
					all = append(all, weight)
				}
				return all
			}
			if got := runningWeights(); got[0] != got[1] {
				t.Errorf("after %v, the weights are %v, want the same on both", delay, got)
			}
			settle(pairsync.DefaultConfirm + time.Second)
			if got := runningWeights(); !slices.Equal(got, []uint32{1, 1}) {
				t.Errorf("after %v, without a confirmation, the weights are %v, want the previous ones", delay, got)
			}
		})
	}
}

// The node whose operator applies the change dies after the other node has it.
func TestOtherNodeReturnsIfTheFirstOneDies(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		two := p.nodes["lvs2"]
		file := config.Text{Name: "haldir.toml", Text: configText(51, 7)}
		change := &api.Change{From: "lvs1", Files: []config.Text{file}}
		request := api.ReconfigureRequest{Confirm: api.MillisecondsOf(pairsync.DefaultConfirm), Change: change}
		result, err := two.director.pairSync.Apply(asUser(t.Context(), "alice on lvs1"), request)
		if err != nil || !result.Applied {
			t.Fatalf("the half of lvs2: %+v, %v", result, err)
		}
		p.kill("lvs1")
		settle(election)
		if got := two.weights(); got != "7 1" || !two.holdsVIP() {
			t.Errorf("running and in the file is %s, and it holds the address: %v", got, two.holdsVIP())
		}
		settle(pairsync.DefaultConfirm)
		if got := two.weights(); got != "1 1" || !two.holdsVIP() {
			t.Errorf("later, running and in the file is %s, and it holds the address: %v", got, two.holdsVIP())
		}
	})
}

// The disk of a node is full when an operator confirms the change, on whichever node.
func TestConfirmationNamesANodeThatCannotStoreTheChange(t *testing.T) {
	for _, on := range []string{"lvs1", "lvs2"} {
		synctest.Test(t, func(t *testing.T) {
			p := startWithFiles(t)
			defer p.end()
			one := p.nodes["lvs1"]
			two := p.nodes["lvs2"]
			one.writeConfig(configText(51, 7))
			one.reconfigure(api.ReconfigureRequest{Pair: true})
			obstacle := filepath.Join(two.path+".haldir-new", "in the way")
			if err := os.MkdirAll(obstacle, 0o700); err != nil {
				t.Fatal(err)
			}
			alice := asUser(t.Context(), "alice")
			result, err := p.nodes[on].director.backend.Confirm(alice, api.ConfirmRequest{})
			testenv.Must(t, err)
			const problem = "a restart returns to the previous configuration, because the files of lvs1 cannot be installed"
			unstored := only(t, "nodes that cannot store the change", result.Unstored)
			if unstored.Node != "lvs2" || !strings.Contains(unstored.Problem, problem) {
				t.Errorf("confirmed on %s: %+v; want the problem of lvs2", on, result)
			}
			p.wantWeights("after the confirmation", "7 7", "7 1")
			// Remove the obstacle in one step, because the node keeps trying to install the file.
			away := filepath.Join(t.TempDir(), "away")
			if err := os.Rename(filepath.Dir(obstacle), away); err != nil {
				t.Fatal(err)
			}
			settle(2 * pairsync.ExchangeInterval)
			p.wantWeights("with room on the disk", "7 7", "7 7")
		})
	}
}

// The other node has crashed a moment ago, and packets to it get lost.
func TestConfirmationDoesNotWaitForACrashedNode(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		one.writeConfig(configText(51, 7))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.lines.mu.Lock()
		p.lines.cut = true
		p.lines.mu.Unlock()
		began := time.Now()
		alice := asUser(t.Context(), "alice")
		result, err := one.director.backend.Confirm(alice, api.ConfirmRequest{})
		took := time.Since(began)
		testenv.Must(t, err)
		if len(result.Others) != 1 || result.Others[0].Problem == "" {
			t.Errorf("%+v, want it confirmed here, and the problem of lvs2", result)
		}
		if took > keepTimeout {
			t.Errorf("it took %v, want %v at most", took, keepTimeout)
		}
	})
}

func TestRollbackOfAConfirmedChangeMakesNoSecondMaster(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		two.maintain(api.MaintenanceRequest{On: true})
		settle(pairsync.ExchangeInterval)
		one.writeConfig(configText(52, 1))
		one.reconfigure(api.ReconfigureRequest{Pair: true})
		p.confirm("lvs1")
		two.maintain(api.MaintenanceRequest{})
		settle(3 * election)
		result := one.reconfigure(api.ReconfigureRequest{Previous: true})
		if result.Applied || !mentions(result.Errors, "would both be master") {
			t.Errorf("rollback: %+v", result)
		}
	})
}

// Only lvs2 has the new router_id, so both are master. A reload of the pair ends that.
func TestReloadOfBothNodesEndsASplitBrain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		two := p.nodes["lvs2"]
		two.maintain(api.MaintenanceRequest{On: true})
		two.writeConfig(configText(52, 1))
		two.reconfigure(api.ReconfigureRequest{})
		two.maintain(api.MaintenanceRequest{})
		settle(3 * election)
		one.writeConfig(configText(52, 1))
		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		if !result.Applied {
			t.Errorf("reload: %+v", result)
		}
		settle(3 * election)
		if !one.holdsVIP() || two.holdsVIP() {
			t.Errorf("afterwards lvs1 holds the address: %v, lvs2: %v", one.holdsVIP(), two.holdsVIP())
		}
	})
}

func TestReloadOfBothNodesRefusesAValueThatDiffersInItsFile(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		one := p.nodes["lvs1"]
		file := filepath.Join(t.TempDir(), "weight")
		fromFile := fmt.Sprintf("weight = { file = %q }", file)
		text := strings.Replace(configText(51, 7), "weight = 7", fromFile, 1)
		one.writeConfig(text)
		writeWeight := func(weight string) {
			if err := os.WriteFile(file, []byte(weight), 0o600); err != nil {
				t.Error(err)
			}
		}
		writeWeight("7")
		p.nodes["lvs2"].director.reloader.Reloading = func() { writeWeight("8") } // both nodes read the same path
		result := one.reconfigure(api.ReconfigureRequest{Pair: true})
		want := "lvs2: a value differs from that on lvs1, and is not copied: it is in file " + file
		refusal := only(t, "errors", result.Errors)
		if result.Applied || !strings.HasPrefix(refusal, want) {
			t.Errorf("%+v, want the error %q", result, want)
		}
	})
}

// The backup listens for an address only after its reload, so the master announces it again.
func TestNewAddressIsAnnouncedAfterTheReloadOfTheBackup(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		for _, name := range []string{"lvs1", "lvs2"} {
			twoAddresses := strings.Replace(configText(51, 1), `/24"`, `/24", "192.0.2.101/24"`, 1)
			p.nodes[name].writeConfig(twoAddresses)
			p.nodes[name].reconfigure(api.ReconfigureRequest{})
			settle(10 * time.Second)
		}
		s, err := p.nodes["lvs1"].director.backend.Status(t.Context())
		isAdded := func(h api.AnnouncementEar) bool { return h.Address == "192.0.2.101" }
		if err != nil || !slices.ContainsFunc(s.Directors[0].Heard, isAdded) {
			t.Errorf("the backup has heard %+v, %v", s.Directors, err)
		}
	})
}
