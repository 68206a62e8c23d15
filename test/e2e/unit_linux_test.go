package e2e

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// asUnit returns the start of a command line that runs a program with the restrictions of a systemd unit.
func asUnit(t *testing.T, path string) []string {
	t.Helper()
	unit, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	args := []string{"setpriv"}
	setting := regexp.MustCompile(`(?m)^(\w+)=(.*)$`)
	sandboxing := regexp.MustCompile(`^(Protect|Private|Restrict|ReadOnly|Inaccessible|SystemCall|Lock|Memory)`)
	for _, line := range setting.FindAllStringSubmatch(string(unit), -1) {
		key, value := line[1], line[2]
		switch {
		case key == "CapabilityBoundingSet":
			names := []string{"-all"}
			for name := range strings.FieldsSeq(value) {
				name = strings.TrimPrefix(name, "CAP_")
				names = append(names, "+"+strings.ToLower(name))
			}
			args = append(args, "--bounding-set="+strings.Join(names, ","))
		case key == "OOMScoreAdjust":
			trial := exec.Command("choom", "-n", value, "--", "true")
			if err := trial.Run(); err == nil { // some containers do not allow it
				args = append([]string{"choom", "-n", value, "--"}, args...)
			}
		case key == "NoNewPrivileges" && value == "yes":
			args = append(args, "--no-new-privs")
		case key == "MemorySwapMax": // it refuses no call and no allocation
		case sandboxing.MatchString(key):
			t.Fatalf("%s has %s, which scripts may trip over and this test does not imitate", path, line[0])
		}
	}
	return append(args, "--")
}

// TestScriptsWorkUnderTheUnitAsInAShell runs a director with the restrictions of its unit. As master it
// runs a script that has no "#!" and is in /root. The script writes to /run and /var/log, and calls a
// program with extra privileges, like sudo and ping.
func TestScriptsWorkUnderTheUnitAsInAShell(t *testing.T) {
	testenv.Root(t)
	m := newMachine(t)
	folderIn := func(parent string) string {
		folder, err := os.MkdirTemp(parent, "haldir-unit-*")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = os.RemoveAll(folder) })
		return folder
	}
	script := filepath.Join(folderIn("/root"), "notify")
	ran := filepath.Join(folderIn("/run"), "ran")
	report := filepath.Join(folderIn("/var/log"), "report")
	const template = `set -e
date >RAN
cp /usr/bin/id /var/tmp/haldir-unit-id.$$
trap 'rm -f /var/tmp/haldir-unit-id.$$' EXIT
chmod 4755 /var/tmp/haldir-unit-id.$$
{
	echo "as root $(setpriv --reuid nobody --clear-groups -- /var/tmp/haldir-unit-id.$$ -u)"
	cat /proc/self/oom_score_adj
} >REPORT.new
mv REPORT.new REPORT
`
	text := strings.NewReplacer("RAN", ran, "REPORT", report).Replace(template)
	if err := os.WriteFile(script, []byte(text), 0o755); err != nil {
		t.Fatal(err)
	}
	hook := fmt.Sprintf("[vrrp.notify]\nmaster = [%q]\nuser = \"root\"\n", script)
	m.appendConfig(hook)
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	args := asUnit(t, "../../etc/systemd/haldir.service")
	args = append(args, self)
	args = append(args, m.runArgs(m.config)...)
	cmd := exec.Command(args[0], args[1:]...)
	cmd.Env = append(os.Environ(), actVariable+"=1")
	var output strings.Builder
	cmd.Stdout = &output
	cmd.Stderr = &output
	m.ns.Do(t, func() { err = cmd.Start() })
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		_ = cmd.Process.Kill()
		_ = cmd.Wait()
		if t.Failed() {
			t.Log(output.String())
		}
	})
	m.awaitMaster(anyStatus)
	testenv.Await(m.t, "the notification", func() bool {
		_, err := os.Stat(report)
		return err == nil
	})
	said, err := os.ReadFile(report)
	if err != nil || string(said) != "as root 0\n0\n" {
		t.Errorf("the script reports %q, %v; want user 0 from a setuid program, and oom_score_adj 0", said, err)
	}
	checkSpeakerConfined(t, cmd.Process.Pid)
}

// checkSpeakerConfined checks that the speaker below a supervisor has only the capabilities that it needs.
func checkSpeakerConfined(t *testing.T, supervisor int) {
	t.Helper()
	for _, child := range testenv.Children(supervisor) {
		pid := strconv.Itoa(child)
		line, err := os.ReadFile("/proc/" + pid + "/cmdline")
		if err != nil || !strings.Contains(string(line), "internal-speaker") {
			continue
		}
		status, err := os.ReadFile("/proc/" + pid + "/status")
		if err != nil {
			t.Fatal(err)
		}
		const capabilities = "0000000000803000" // CAP_NET_ADMIN, CAP_NET_RAW and CAP_SYS_NICE
		wanted := []string{
			"NoNewPrivs:\t1\n",
			"CapBnd:\t" + capabilities + "\n",
			"CapPrm:\t" + capabilities + "\n",
		}
		for _, want := range wanted {
			if !strings.Contains(string(status), want) {
				t.Errorf("the speaker is not confined: want %q in\n%s", want, status)
			}
		}
		return
	}
	t.Errorf("no speaker among the children of process %d", supervisor)
}
