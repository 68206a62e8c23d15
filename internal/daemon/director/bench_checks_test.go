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
	operations := func() int { return len(host.FakeTable.Log()) }
	benchmarkVerdict(b, host, operations)
}

// benchmarkVerdict runs BenchmarkVerdict. operations returns the number of operations on the table since its last call.
func benchmarkVerdict(b *testing.B, host *applytest.Host, operations func() int) {
	const services = 2500
	withoutChecks := largeText(services, 4, 10)
	text := strings.ReplaceAll(withoutChecks, "\nscheduler", "\ncheck = { type = \"tcp\" }\nscheduler")
	path := filepath.Join(b.TempDir(), "haldir.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		b.Fatal(err)
	}
	c, err := load.Files(path, load.Options{Node: "lvs1"})
	if err != nil {
		b.Fatal(err)
	}
	n := newSingleNodeWith(b, c, host)
	defer n.end()
	n.toChecker, n.atChecker = socketLinks(b)
	go n.runFakeChecker()
	n.start()
	<-n.targets
	targets := desired.NewProbes(c).Targets // only the real servers
	sendVerdict := func(t healthcheck.Target, s healthcheck.Status) {
		at := time.Now()
		v := healthcheck.Verdict{ID: t.ID, Status: s, Since: at, Checked: at}
		if err := n.atChecker.Send(checker.KindVerdict, t.ID, v); err != nil {
			b.Fatal(err)
		}
	}
	// awaitOperations waits for count operations on the table.
	awaitOperations := func(count int) {
		for done := 0; done < count; {
			done += operations()
			if done < count {
				time.Sleep(100 * time.Microsecond)
			}
		}
	}
	awaitOperations(services) // the node is master
	begun := time.Now()
	for _, t := range targets {
		sendVerdict(t, healthcheck.Up)
	}
	awaitOperations(len(targets))
	b.Logf("%d first judgements were in the table within %s", len(targets), time.Since(begun))

	var took []time.Duration
	for i := 0; b.Loop(); i++ {
		const stride = 7919 // a prime, which spreads the changes over the targets
		index := (i * stride) % len(targets)
		at := targets[index]
		begun := time.Now()
		sendVerdict(at, healthcheck.Down)
		awaitOperations(1)
		took = append(took, time.Since(begun))
		b.StopTimer()
		sendVerdict(at, healthcheck.Up)
		awaitOperations(1)
		b.StartTimer()
	}
	slices.Sort(took)
	b.ReportMetric(milliseconds(percentile(took, 50)), "p50-ms")
	b.ReportMetric(milliseconds(percentile(took, 99)), "p99-ms")
}

// socketLinks returns both ends of a link like that between two processes.
func socketLinks(b *testing.B) (director, checker supervisor.Link) {
	pair, err := syscall.Socketpair(syscall.AF_UNIX, syscall.SOCK_SEQPACKET, 0)
	if err != nil {
		b.Fatal(err)
	}
	var ends [2]supervisor.Link
	for i, fd := range pair {
		file := os.NewFile(uintptr(fd), "link")
		ends[i], err = supervisor.NewConn(file, discardLog())
		if err != nil {
			b.Fatal(err)
		}
	}
	return ends[0], ends[1]
}
