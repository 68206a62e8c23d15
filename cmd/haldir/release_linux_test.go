package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestPairWithLastRelease runs this version and the last release as a pair, hands over in both directions, and
// upgrades each node to the other version and back.
func TestPairWithLastRelease(t *testing.T) {
	testenv.Root(t)
	old := testenv.LastRelease(t)
	lan := newNetwork(t, "192.0.2.100")
	config := routerOn("eth0")
	program := map[string]string{}
	install := func(node, version string) {
		text, err := os.ReadFile(version)
		if err != nil {
			t.Fatal(err)
		}
		program[node] = filepath.Join(lan.dir, node+".program")
		_ = os.Remove(program[node])
		if err := os.WriteFile(program[node], text, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	command := func(node string, args ...string) {
		t.Helper()
		runDir := filepath.Join(lan.dir, node)
		cmd := exec.Command(program[node], append(args, "--run-dir", runDir)...)
		cmd.Env = append(os.Environ(), actVariable+"=1")
		if out, err := cmd.CombinedOutput(); err != nil {
			t.Fatalf("%s: haldir %v: %v: %s", node, args, err, out)
		}
	}
	for _, node := range []string{"lvs1", "lvs2"} {
		install(node, old)
		run := filepath.Join(lan.dir, node)
		file := lan.write(node+".toml", config)
		lan.replaceDaemon(node, program[node], "run", "-c", file, "--node", node,
			"--run-dir", run, "--state-dir", run+"-state", "--uptime", "1h")
	}
	lan.awaitSettled("lvs1", "lvs2")
	steps := []struct {
		what string
		do   func()
		to   string
	}{
		{
			what: "the backup becomes this version",
			do: func() {
				install("lvs2", "/proc/self/exe")
				command("lvs2", "upgrade")
			},
			to: "lvs1",
		},
		{
			what: "the earlier one hands over to it",
			do:   func() { command("lvs1", "failover") },
			to:   "lvs2",
		},
		{
			what: "and has the addresses back",
			do:   func() { command("lvs2", "failover") },
			to:   "lvs1",
		},
		{
			what: "the master becomes this version",
			do: func() {
				install("lvs1", "/proc/self/exe")
				command("lvs1", "upgrade")
			},
			to: "lvs1",
		},
		{
			what: "the master becomes the earlier one",
			do: func() {
				install("lvs1", old)
				command("lvs1", "upgrade")
			},
			to: "lvs1",
		},
	}
	for _, step := range steps {
		end := lan.startPings()
		step.do()
		lan.awaitSettled(step.to, peerOf[step.to])
		gap := end()
		t.Logf("%s: %v without an answer", step.what, gap)
		if gap > 400*time.Millisecond {
			t.Errorf("%s: the client was without an answer for %v", step.what, gap)
		}
	}
}
