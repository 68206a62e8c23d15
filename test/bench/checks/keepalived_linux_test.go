package checkbench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkTCPBesideKeepalived measures the same tcp checks, first of keepalived, then of haldir.
// It needs IPVS, because keepalived does not check without it.
func BenchmarkTCPBesideKeepalived(b *testing.B) {
	testenv.Root(b)
	testenv.IPVS(b)
	for _, count := range []int{200, 1000} {
		b.Run(fmt.Sprintf("keepalived/targets=%d", count), func(b *testing.B) {
			f := newFarm(b, count)
			p := startKeepalived(b, f, time.Second)
			f.awaitVisits(b)
			letRun(5 * time.Second)
			measure(b, p, f, time.Second, 2*window)
			reportMemoryPerTarget(b, p.resident(), count)
		})
		b.Run(fmt.Sprintf("haldir/targets=%d", count), func(b *testing.B) {
			f := newFarm(b, count)
			p := startChecker(b)
			p.check(targetsAt(f, "tcp", "", time.Second))
			f.awaitVisits(b)
			letRun(5 * time.Second)
			measure(b, p.observed, f, time.Second, 2*window)
			reportMemoryPerTarget(b, p.resident(), count)
		})
	}
}

// startKeepalived starts keepalived, which checks the servers of a farm once a second, and
// returns its checker process. A check ends after the timeout, and a failed one is repeated once after the same time.
func startKeepalived(b *testing.B, f *farm, timeout time.Duration) observed {
	b.Helper()
	name, err := exec.LookPath("keepalived")
	if err != nil {
		name = "/usr/sbin/keepalived"
	}
	var conf strings.Builder
	fmt.Fprintf(&conf, "virtual_server 127.0.0.1 9999 {\n delay_loop 1\n lb_algo rr\n lb_kind NAT\n protocol TCP\n")
	check := fmt.Sprintf("  TCP_CHECK {\n   connect_timeout %[1]v\n   retry 1\n   delay_before_retry %[1]v\n  }\n",
		timeout.Seconds())
	for i := range f.visits {
		fmt.Fprintf(&conf, " real_server %s %d {\n%s }\n", addressOf(i), f.port, check)
	}
	conf.WriteString("}\n")
	folder := b.TempDir()
	path := filepath.Join(folder, "keepalived.conf")
	if err := os.WriteFile(path, []byte(conf.String()), 0o600); err != nil {
		b.Fatal(err)
	}
	args := testenv.KeepalivedArguments(testenv.KeepalivedChecker, path)
	b.Cleanup(testenv.StartProcess(b, nil, "", append([]string{name}, args...)...).Stop)
	child := 0
	testenv.Await(b, "keepalived's checker process", func() bool {
		text, err := os.ReadFile(testenv.KeepalivedChecker.PIDFile(path))
		if err != nil {
			return false
		}
		child, _ = strconv.Atoi(strings.TrimSpace(string(text)))
		return child > 0
	})
	return observed{tb: b, pid: child}
}
