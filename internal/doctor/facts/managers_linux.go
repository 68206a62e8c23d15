package facts

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// otherManagers lists the process names of other daemons that manage VIPs or the IPVS table.
var otherManagers = []string{"keepalived", "ldirectord", "ucarp", "vrrpd", "uvrrpd", "seesaw_engine", "seesaw_ncc"}

// readOtherManagers returns the sorted names of the daemons in otherManagers, such as keepalived, that are running in
// the calling thread's network namespace. It skips processes that it can't read, because a process can exit at any
// time.
func readOtherManagers() ([]string, error) {
	own, err := os.Readlink("/proc/thread-self/ns/net")
	if err != nil {
		return nil, fmt.Errorf("reading this network namespace: %w", err)
	}
	names, _ := filepath.Glob("/proc/[0-9]*/comm") // fails only for an invalid pattern
	var found []string
	for _, name := range names {
		comm, err := os.ReadFile(name)
		if err != nil {
			continue
		}
		program := strings.TrimSpace(string(comm))
		if !slices.Contains(otherManagers, program) || slices.Contains(found, program) {
			continue
		}
		nsPath := filepath.Join(filepath.Dir(name), "ns", "net")
		if ns, err := os.Readlink(nsPath); err == nil && ns == own {
			found = append(found, program)
		}
	}
	slices.Sort(found)
	return found, nil
}
