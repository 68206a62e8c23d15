package e2e

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/daemon"
	"github.com/haldir-lb/haldir/internal/linux/memlock"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The Go runtime ignores a setting that it no longer knows, so this test asks the kernel.
func TestHeapsHaveNoHugePages(t *testing.T) {
	m := newMachine(t)
	m.startAsMaster()
	status := m.awaitMaster(hasPID("checker"))
	running := pids(status)
	_, err := os.Stat("/sys/kernel/mm/transparent_hugepage")
	kernelHasHugePages := err == nil
	const (
		heapMapping       = `(?m)^\w+[048c]00000-\w+[048c]00000 rw-p .*\n` // the heap grows in steps of 4 MiB
		fieldsBeforeFlags = `(?:[A-UW-Z].*\n)+`                            // only VmFlags begins with V
		noHugePages       = `VmFlags:.* nh`
	)
	heap := regexp.MustCompile(heapMapping + fieldsBeforeFlags + noHugePages)
	for _, role := range []string{"speaker", "checker", "director"} {
		mappings, err := os.ReadFile(fmt.Sprintf("/proc/%d/smaps", running[role]))
		testenv.Must(t, err)
		if kernelHasHugePages && !heap.Match(mappings) {
			t.Errorf("the heap of the %s may get huge pages", role)
		}
	}
}

// awaitLocked waits until the kernel keeps the whole program of a process in memory.
func awaitLocked(t *testing.T, pid int) {
	t.Helper()
	program, err := os.Stat(fmt.Sprintf("/proc/%d/exe", pid))
	testenv.Must(t, err)
	testenv.Await(t, "the program to be locked in memory", func() bool {
		status, err := os.ReadFile(fmt.Sprintf("/proc/%d/status", pid))
		testenv.Must(t, err)
		_, value, _ := strings.Cut(string(status), "VmLck:")
		var kib int64
		_, err = fmt.Sscan(value, &kib)
		testenv.Must(t, err)
		return kib<<10 >= program.Size()
	})
}

func TestProgramIsLockedAlsoAfterAnUpgrade(t *testing.T) {
	m := newMachine(t)
	testenv.Needs(t, "memlock", memlock.Lock(daemon.RunningProgram))
	m.startAsMaster()
	pid := m.awaitPIDs()["supervisor"]
	awaitLocked(t, pid)
	_, text := m.run(nil, "upgrade", "--run-dir", m.runDir)
	if !strings.Contains(text, "no adverts for") {
		t.Fatalf("haldir upgrade: %q, want a report", text)
	}
	awaitLocked(t, pid)
}
