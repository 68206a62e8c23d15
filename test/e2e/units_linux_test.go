package e2e

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// moment records when a unit starts or has stopped, and whether the node had the address at that time.
const moment = `#!/bin/sh
[ $1 = start ] || sleep 0.3
if ip -o address show dev eth0 | grep -q ' 192.0.2.100/'; then at=with; else at=without; fi
echo NODE $1 $at >>MOMENTS
`

// TestUnitsFollowTheAddress runs two nodes, each with its own systemd, and a unit that must run only on the master. The
// unit must start after the address was added, and stop before the address is removed, also after crashes.
//
// If a master stalls for three intervals, another node takes over without a handover, and both may run the unit for a
// while. So the interval is long enough for a busy machine.
func TestUnitsFollowTheAddress(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	const config = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 250, lvs2 = 240 }
interval = "5s"
addresses = ["192.0.2.100/24"]
track = [{ process = "haproxy", every = "100ms" }]
units = ["held.service"]
`
	moments := filepath.Join(lan.dir, "moments")
	nodes := make(map[string]*container)
	homes := make(map[string]string)
	for _, node := range []string{"lvs1", "lvs2"} {
		home := lan.writeUnits(node, config)
		text := strings.NewReplacer("NODE", node, "MOMENTS", moments).Replace(moment)
		script := lan.write(node+".sh", text)
		testenv.Must(t, os.Chmod(script, 0o755))
		unit := fmt.Sprintf("[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=%s start\nExecStop=%s stop\n",
			script, script)
		writeFile(t, filepath.Join(home, "systemd/user/held.service"), unit, 0o644)
		nodes[node] = lan.boot(node, home)
		homes[node] = home
	}
	seen := 0 // the lines in moments that were already checked
	// awaitMoments compares what the units have done since the last call.
	awaitMoments := func(after string, want ...string) {
		t.Helper()
		var all []string
		testenv.Await(t, fmt.Sprintf("%q after %s", want, after), func() bool {
			text, _ := os.ReadFile(moments)
			lines := strings.Split(string(text), "\n")
			complete := lines[:len(lines)-1]
			all = complete[seen:]
			return len(all) >= len(want)
		})
		seen += len(all)
		if !slices.Equal(all, want) {
			t.Errorf("after %s: %q, want %q", after, all, want)
		}
	}
	awaitHealthy := func() {
		t.Helper()
		for _, n := range nodes {
			testenv.Await(t, "a healthy pair", func() bool {
				var status api.Status
				err := json.Unmarshal([]byte(n.haldir("status", "--json")), &status)
				flapping := func(problem string) bool { return strings.Contains(problem, "is flapping") } // by this test
				problems := slices.DeleteFunc(status.Problems, flapping)
				return err == nil && status.Pair.Well() && len(problems)+len(status.Unknown) == 0
			})
		}
	}
	first := nodes["lvs1"]
	awaitPID := func(role string) (found string) {
		t.Helper()
		testenv.Await(t, "a running "+role, func() bool { // the director, which answers, may just be replaced
			var status api.Status
			output := first.haldir("status", "--json")
			if err := json.Unmarshal([]byte(output), &status); err != nil {
				return false
			}
			for _, p := range status.Processes {
				if p.Role == role && p.PID != 0 {
					found = fmt.Sprint(p.PID)
					return true
				}
			}
			return false
		})
		return found
	}
	kill := func(role string) {
		t.Helper()
		victim := awaitPID(role)
		if out, err := first.inside("kill", "-KILL", victim); err != nil {
			t.Fatal(err, out)
		}
	}
	const (
		starts1 = "lvs1 start with"
		stops1  = "lvs1 stop with"
		starts2 = "lvs2 start with"
		stops2  = "lvs2 stop with"
	)

	lan.awaitHolder("lvs1", "lvs2")
	awaitHealthy()
	testenv.Await(t, "the unit on the preferred node", func() bool { // the second node may have been master first
		text, _ := os.ReadFile(moments)
		seen = strings.Count(string(text), "\n")
		return strings.HasSuffix(string(text), starts1+"\n")
	})
	status := first.haldir("status")
	if !strings.Contains(status, "held.service      lvs1  active") {
		t.Errorf("the status does not show the unit:\n%s", status)
	}

	first.haldir("failover")
	awaitMoments("a failover", stops1, starts2)
	first.haldir("failback")
	awaitMoments("a failback", stops2, starts1)
	awaitHealthy()

	first.systemctl("stop", "haproxy")
	awaitMoments("the death of the proxy", stops1, starts2)
	lan.awaitHolder("lvs2", "lvs1")
	first.systemctl("start", "haproxy")
	awaitMoments("the return of the proxy", stops2, starts1)
	awaitHealthy()

	setLink := func(state string) {
		t.Helper()
		if out, err := first.inside("ip", "link", "set", "eth0", state); err != nil {
			t.Fatal(err, out)
		}
	}
	setLink("down")
	awaitMoments("a failure of the link", stops1, starts2)
	setLink("up")
	awaitMoments("the return of the link", stops2, starts1)
	awaitHealthy()

	for _, role := range []string{"director", "speaker"} {
		before := awaitPID(role)
		kill(role)
		testenv.Await(t, "a new "+role, func() bool { return awaitPID(role) != before })
		awaitHealthy()
	}
	first.haldir("failover")
	awaitMoments("crashes of two processes", stops1, starts2)
	first.haldir("failback")
	awaitMoments("a failback", stops2, starts1)
	awaitHealthy()

	// systemd kills the rest and runs haldir cleanup. The other node starts the unit only if this one is away for
	// long, and both may run it for a moment.
	kill("supervisor")
	var all []string
	testenv.Await(t, "the unit to return to the preferred node", func() bool {
		text, _ := os.ReadFile(moments)
		lines := strings.Split(strings.TrimSpace(string(text)), "\n")
		all = lines[seen:]
		return len(all) > 1 && all[len(all)-1] == starts1
	})
	seen += len(all)
	momentsOn := func(node string) (own []string) {
		for _, line := range all {
			if strings.HasPrefix(line, node) {
				own = append(own, line)
			}
		}
		return own
	}
	if !slices.Equal(momentsOn("lvs1"), []string{stops1, starts1}) {
		t.Errorf("after a crash of the supervisor: %q, want a stop and a start on lvs1", all)
	}
	onSecond := momentsOn("lvs2")
	ranBriefly := slices.Equal(onSecond, []string{starts2, stops2})
	if len(onSecond) > 0 && !ranBriefly {
		t.Errorf("after a crash of the supervisor: %q, want nothing on lvs2, or a start and a stop", all)
	}
	awaitHealthy()

	_, _ = first.inside("kill", "-KILL", "--", "-1")
	awaitMoments("the death of a node", starts2)
}
