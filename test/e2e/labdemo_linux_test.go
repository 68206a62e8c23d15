package e2e

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestDemonstrationWithoutAGuestEndsAfterItsFirstPart(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	if !guest.Needed(t.Context()) {
		t.Skip("this kernel has ip_vs, so that no guest is needed")
	}
	self, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	page := filepath.Join(t.TempDir(), "demo.html")
	cmd := exec.CommandContext(t.Context(), self, "lab", "demo", "--html", page)
	// Without apt, nothing can be installed or downloaded.
	emptyPath := "PATH=" + t.TempDir()
	emptyCache := guest.CacheVariable + "=" + t.TempDir()
	cmd.Env = append(os.Environ(), actVariable+"=1", emptyPath, emptyCache)
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Errorf("the demonstration failed: %v", err)
	}
	const want = "lab demo --forward dr   # on Debian"
	hasFirstPart := strings.Contains(string(out), "\n  Planned handover  0 of ")
	if !hasFirstPart || strings.Count(string(out), want) != 1 {
		t.Errorf("the output lacks the first part, or one line with %q:\n%s", want, out)
	}
	if !strings.Contains(string(out), page+"\nNext: ") || strings.Contains(string(out), "\x1b") {
		t.Errorf("the output lacks the page and the next step, or has escape codes:\n%q", out)
	}
	text, err := os.ReadFile(page)
	if err != nil || !strings.Contains(string(text), "<title>Failover: 2 nodes share a virtual IP (VIP): ") {
		t.Errorf("the page lacks its title: %v", err)
	}
}

func TestDemonstrationWithoutRightsSaysWhyItNeedsAGuest(t *testing.T) {
	testenv.Root(t)
	cmd := exec.CommandContext(t.Context(), "/proc/self/exe", "lab", "demo")
	// Without PATH, no guest starts.
	cmd.Env = []string{actVariable + "=1", guest.CacheVariable + "=" + t.TempDir(), testenv.RaceEnvironment()}
	var out []byte
	var err error
	osthread.Do(func() {
		if err = capability.Confine(capability.Of()); err == nil {
			out, _ = cmd.CombinedOutput()
		}
	})
	testenv.Must(t, err)
	wanted := []string{
		"an emulated VM (QEMU), because", "unshare: operation not permitted", "(remedy: /proc/self/exe lab demo ",
	}
	for _, want := range wanted {
		if !strings.Contains(string(out), want) {
			t.Errorf("the output lacks %q:\n%s", want, out)
		}
	}
	if status := cmd.ProcessState.ExitCode(); status != exitUsage {
		t.Errorf("exit status %d, want %d", status, exitUsage)
	}
}
