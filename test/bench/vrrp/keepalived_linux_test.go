package vrrpbench

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// keepalivedGlobals returns the global settings of keepalived, with further lines.
//
//   - Without a router_id, it waits for seconds for a lookup of the host name, and misses the first fault.
//   - It gets the real-time priority of haldir's speaker, and may raise it, as its log advises.
//   - With that priority it ends if it computes for 10 ms without a pause, unless vrrp_rlimit_rttime allows more.
func keepalivedGlobals(node string, more ...string) string {
	return fmt.Sprintf(`global_defs {
  router_id %s
  vrrp_rt_priority 10
  max_auto_priority 99
  vrrp_rlimit_rttime 60000000
  %s
}
`, node, strings.Join(more, "\n  "))
}

// launchKeepalived starts keepalived for VRRP only, with the configuration in the file conf.
func launchKeepalived(b *testing.B, inside func(func()), log, binary, conf string) *testenv.Process {
	b.Helper()
	arguments := testenv.KeepalivedArguments(testenv.KeepalivedVRRP, conf)
	argv := append([]string{binary}, arguments...)
	return testenv.StartProcess(b, inside, log, argv...)
}

// keepalivedChild returns the ID of the VRRP process of the keepalived with the configuration in the file conf.
func keepalivedChild(b *testing.B, conf string) int {
	b.Helper()
	text, err := os.ReadFile(testenv.KeepalivedVRRP.PIDFile(conf))
	testenv.Must(b, err)
	pid, err := strconv.Atoi(strings.TrimSpace(string(text)))
	testenv.Must(b, err)
	return pid
}
