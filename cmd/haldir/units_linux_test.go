package main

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
	testenv.Root(t)
	testenv.Long(t)
	s := newNetwork(t, "192.0.2.100")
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
	moments := filepath.Join(s.dir, "moments")
	nodes := make(map[string]*container)
	homes := make(map[string]string)
	for _, node := range []string{"lvs1", "lvs2"} {
		home := s.units(node, config)
		text := strings.NewReplacer("NODE", node, "MOMENTS", moments).Replace(moment)
		script := s.write(node+".sh", text)
		testenv.Must(t, os.Chmod(script, 0o755))
		unit := fmt.Sprintf("[Service]\nType=oneshot\nRemainAfterExit=yes\nExecStart=%s start\nExecStop=%s stop\n",
			script, script)
		writeFile(t, filepath.Join(home, "systemd/user/held.service"), unit, 0o644)
		nodes[node] = s.boot(node, home)
		homes[node] = home
	}
	// happened compares what the units have done since the last call.
	seen := 0
	happened := func(after string, want ...string) {
		t.Helper()
		var all []string
		testenv.Await(t, fmt.Sprintf("%q after %s", want, after), func() bool {
			text, _ := os.ReadFile(moments)
			all = strings.Split(string(text), "\n")
			all = all[seen : len(all)-1]
			return len(all) >= len(want)
		})
		seen += len(all)
		if !slices.Equal(all, want) {
			t.Errorf("after %s: %q, want %q", after, all, want)
		}
	}
	well := func() {
		t.Helper()
		for _, n := range nodes {
			testenv.Await(t, "a healthy pair", func() bool {
				return strings.HasPrefix(n.haldir("status"), "OK: ")
			})
		}
	}
	first := nodes["lvs1"]
	pid := func(role string) (found string) {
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
		if out, err := first.inside("kill", "-KILL", pid(role)); err != nil {
			t.Fatal(err, out)
		}
	}
	const (
		starts1 = "lvs1 start with"
		stops1  = "lvs1 stop with"
		starts2 = "lvs2 start with"
		stops2  = "lvs2 stop with"
	)

	s.await("lvs1", "lvs2")
	well()
	testenv.Await(t, "the unit on the preferred node", func() bool { // the second node may have been master first
		text, _ := os.ReadFile(moments)
		seen = strings.Count(string(text), "\n")
		return strings.HasSuffix(string(text), starts1+"\n")
	})
	status := first.haldir("status")
	if !strings.Contains(status, "held.service  lvs1  active") {
		t.Errorf("the status does not show the unit:\n%s", status)
	}

	first.haldir("failover")
	happened("a failover", stops1, starts2)
	first.haldir("failback")
	happened("a failback", stops2, starts1)
	well()

	first.systemctl("stop", "haproxy")
	happened("the death of the proxy", stops1, starts2)
	s.await("lvs2", "lvs1")
	first.systemctl("start", "haproxy")
	happened("the return of the proxy", stops2, starts1)
	well()

	link := func(state string) {
		t.Helper()
		if out, err := first.inside("ip", "link", "set", "eth0", state); err != nil {
			t.Fatal(err, out)
		}
	}
	link("down")
	happened("a failure of the link", stops1, starts2)
	link("up")
	happened("the return of the link", stops2, starts1)
	well()

	for _, role := range []string{"director", "speaker"} {
		before := pid(role)
		kill(role)
		testenv.Await(t, "a new "+role, func() bool { return pid(role) != before })
		well()
	}
	first.haldir("failover")
	happened("crashes of two processes", stops1, starts2)
	first.haldir("failback")
	happened("a failback", stops2, starts1)
	well()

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
	on := func(node string) string {
		elsewhere := func(line string) bool { return !strings.HasPrefix(line, node) }
		own := slices.DeleteFunc(slices.Clone(all), elsewhere)
		return strings.Join(own, ", ")
	}
	if on("lvs1") != stops1+", "+starts1 {
		t.Errorf("after a crash of the supervisor: %q, want a stop and a start on lvs1", all)
	}
	if got := on("lvs2"); got != "" && got != starts2+", "+stops2 {
		t.Errorf("after a crash of the supervisor: %q, want nothing on lvs2, or a start and a stop", all)
	}
	well()

	_, _ = first.inside("kill", "-KILL", "--", "-1")
	happened("the death of a node", starts2)
}
