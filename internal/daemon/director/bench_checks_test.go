package director

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// BenchmarkVerdict measures the time from a verdict's arrival at a director with 10,000 targets to the changed entry in
// a fake IPVS table.
func BenchmarkVerdict(b *testing.B) {
	host := applytest.NewHost()
	benchmarkVerdict(b, host, func() int { return len(host.FakeTable.Log()) })
}

// benchmarkVerdict runs BenchmarkVerdict. operations returns the number of operations on the table since its last call.
func benchmarkVerdict(b *testing.B, host *applytest.Host, operations func() int) {
	const services = 2500
	text := strings.ReplaceAll(largeText(services, 4, 10), "\nscheduler", "\ncheck = { type = \"tcp\" }\nscheduler")
	path := filepath.Join(b.TempDir(), "haldir.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	c, err := load.Files(path, load.Options{Node: "lvs1"})
	if err != nil {
		b.Fatal(err)
	}
	n := singleWith(b, c, host)
	defer n.end()
	n.toChecker, n.atChecker = conns(b)
	go n.check()
	n.start()
	<-n.targets
	targets := desired.NewProbes(c).Targets // only the real servers
	tell := func(t healthcheck.Target, s healthcheck.Status) {
		at := time.Now()
		v := healthcheck.Verdict{ID: t.ID, Status: s, Since: at, Checked: at}
		if err := n.atChecker.Send(checker.KindVerdict, t.ID, v); err != nil {
			b.Fatal(err)
		}
	}
	// until waits for count operations on the table.
	until := func(count int) {
		for done := 0; done < count; {
			done += operations()
			if done < count {
				time.Sleep(100 * time.Microsecond)
			}
		}
	}
	until(services) // the node is master
	begun := time.Now()
	for _, t := range targets {
		tell(t, healthcheck.Up)
	}
	until(len(targets))
	b.Logf("%d first judgements were in the table within %s", len(targets), time.Since(begun))

	var took []time.Duration
	for i := 0; b.Loop(); i++ {
		const stride = 7919 // a prime, which spreads the changes over the targets
		at := targets[i*stride%len(targets)]
		begun := time.Now()
		tell(at, healthcheck.Down)
		until(1)
		took = append(took, time.Since(begun))
		b.StopTimer()
		tell(at, healthcheck.Up)
		until(1)
		b.StartTimer()
	}
	slices.Sort(took)
	b.ReportMetric(milliseconds(percentile(took, 50)), "p50-ms")
	b.ReportMetric(milliseconds(percentile(took, 99)), "p99-ms")
}

// conns returns both ends of a link like that between two processes.
func conns(b *testing.B) (director, checker supervisor.Link) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0)
	if err != nil {
		b.Fatal(err)
	}
	var ends [2]supervisor.Link
	for i, fd := range pair {
		file := os.NewFile(uintptr(fd), "link")
		ends[i], err = supervisor.NewConn(file, quiet())
		if err != nil {
			b.Fatal(err)
		}
	}
	return ends[0], ends[1]
}
