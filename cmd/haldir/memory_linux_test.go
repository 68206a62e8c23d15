package main

import (
	"fmt"
	"os"
	"regexp"
	"testing"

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
