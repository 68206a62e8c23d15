package e2e

import (
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/statefile"
)

const served = `
[[service]]
name = "held"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.1"

[[service]]
name = "redirected"
listen = ["192.0.2.100:81"]
receive = "redirect"
[[service.real]]
address = "192.0.2.1:8081"
`

func TestRealserverByHand(t *testing.T) {
	m := newMachine(t)
	cluster := routerOn("lan") + served
	config := writeConfig(t, cluster)
	otherServers := strings.ReplaceAll(cluster, `address = "192.0.2.1`, `address = "192.0.2.9`)
	elsewhere := writeConfig(t, otherServers)
	steps := []struct {
		args   []string
		status int
		says   string // on stdout or stderr
	}{
		{[]string{"verify", "-c", config}, exitProblem, "WRONG  address 192.0.2.100/32 on lo = absent"},
		{[]string{"apply", "-c", elsewhere}, exitUsage,
			"haldir: no service lists an address of this host (it has 192.0.2.1 on lan)\n"},
		{[]string{"apply", "-c", config}, exitDone,
			"ok     redirect tcp 192.0.2.100:81 to port 8081 = in force  (redirected)"},
		{[]string{"verify", "-c", config}, exitDone, "ok     address 192.0.2.100/32 on lo = present, set by haldir  (held)"},
		{[]string{"apply", "-c", elsewhere}, exitUsage, "an earlier setup still exists (remedy: haldir realserver remove)"},
		{[]string{"remove"}, exitDone, "address removed"},
		{[]string{"remove"}, exitDone, ""},
		{[]string{"verify", "-c", config}, exitProblem, "WRONG  address 192.0.2.100/32 on lo = absent"},
	}
	for _, step := range steps {
		m.ns.Do(t, func() {
			args := append([]string{"realserver"}, step.args...)
			args = append(args, "--run-dir", m.runDir)
			status, out, errs := haldir(args...)
			if status != step.status || !strings.Contains(out+errs, step.says) {
				t.Errorf("%s: exit status %d, want %d with %q: %s%s",
					step.args, status, step.status, step.says, out, errs)
			}
		})
	}
}

func TestRealserverIgnoresDamagedRecord(t *testing.T) {
	m := newMachine(t)
	config := writeConfig(t, routerOn("lan")+served)
	steps := []struct {
		args   []string
		status int
	}{
		{[]string{"apply", "-c", config}, exitDone},
		{[]string{"remove"}, exitProblem},
	}
	for _, step := range steps {
		record := filepath.Join(m.runDir, "realserver-sysctls.json")
		writeNothing := func(io.Writer) error { return nil }
		if err := statefile.Write(record, writeNothing); err != nil {
			t.Fatal(err)
		}
		m.ns.Do(t, func() {
			const says = "realserver-sysctls.json.damaged: kernel parameters cannot be restored"
			args := append([]string{"realserver"}, step.args...)
			args = append(args, "--run-dir", m.runDir)
			status, out, errs := haldir(args...)
			if status != step.status || !strings.Contains(errs, says) {
				t.Errorf("%s: exit status %d, want %d with %q: %s%s", step.args, status, step.status, says, out, errs)
			}
		})
	}
	status, output := m.run(nil, "realserver", "remove", "--run-dir", m.runDir)
	if status != exitDone {
		t.Errorf("a second remove: exit status %d: %s", status, output)
	}
}
