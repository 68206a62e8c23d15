package checkbench

import (
	"bytes"
	"flag"
	"net"
	"net/http"
	"os"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var soakFor = flag.Duration("soak", time.Minute, "duration of BenchmarkSoak")

// BenchmarkSoak checks servers that answer, refuse or stay silent, and reports by how much the
// use of memory, descriptors and sockets grows.
func BenchmarkSoak(b *testing.B) {
	testenv.Root(b)
	const each = 100
	f := newFarm(b, each)
	web := listen(b)
	mute := listen(b)
	answerOK := func(http.ResponseWriter, *http.Request) {}
	server := &http.Server{Handler: http.HandlerFunc(answerOK)}
	go func() { _ = server.Serve(web) }()
	b.Cleanup(func() { _ = server.Close() })
	go holdAll(mute)

	p := startChecker(b)
	targets := targetsAt(f, "tcp", "", time.Second)
	add := func(kind string, options healthcheck.Options, port uint16, every time.Duration) {
		for i := range each {
			at := endpointOf(i, port)
			targets = append(targets, healthcheck.Target{
				ID:      kind + " " + at.String(),
				Type:    kind,
				Options: options,
				Address: at,
				Every:   every,
				Timeout: 200 * time.Millisecond,
				Rise:    2,
				Fall:    3,
			})
		}
	}
	add("http", "", portOf(web), time.Second)
	add("redis", "", portOf(mute), 2*time.Second)
	add("tcp", "", 9, time.Second) // refused
	p.check(targets)
	f.awaitVisits(b)
	warmUp := min(*soakFor/4, time.Minute)
	letRun(warmUp)

	residentBefore := p.resident()
	descriptorsBefore := p.descriptors()
	timeWaitsBefore := timeWaits(b)
	for left := *soakFor; left > 0; left -= time.Minute {
		letRun(min(left, time.Minute))
		b.Logf("%s: %d kB resident, %d descriptors, %d sockets in TIME_WAIT",
			time.Now().Format(time.TimeOnly), p.resident()/1024, p.descriptors(), timeWaits(b))
	}
	moreBytes := p.resident() - residentBefore
	moreDescriptors := p.descriptors() - descriptorsBefore
	moreTimeWaits := timeWaits(b) - timeWaitsBefore
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(float64(moreBytes)/1024, "kB-grown")
	b.ReportMetric(float64(moreDescriptors), "descriptors-grown")
	b.ReportMetric(float64(moreTimeWaits), "TIME_WAIT-grown")
	b.ReportMetric(float64(f.accepted.Load()), "tcp-checks")
}

func listen(b *testing.B) net.Listener {
	b.Helper()
	l, err := net.Listen("tcp4", "0.0.0.0:0")
	if err != nil {
		b.Fatal(err)
	}
	b.Cleanup(func() { _ = l.Close() })
	return l
}

func portOf(l net.Listener) uint16 {
	address := l.Addr().(*net.TCPAddr)
	return address.AddrPort().Port()
}

// holdAll accepts connections, sends nothing, and closes them when the client does.
func holdAll(l net.Listener) {
	for {
		conn, err := l.Accept()
		if err != nil {
			return
		}
		go func() {
			_, _ = conn.Read(make([]byte, 1))
			_, _ = conn.Read(make([]byte, 512))
			_ = conn.Close()
		}()
	}
}

// timeWaits returns the number of sockets in state TIME_WAIT.
func timeWaits(b *testing.B) int {
	b.Helper()
	table, err := os.ReadFile("/proc/self/net/tcp")
	if err != nil {
		b.Fatal(err)
	}
	const stateField = 3
	const timeWait = "06"
	n := 0
	for line := range bytes.Lines(table) {
		fields := bytes.Fields(line)
		if len(fields) > stateField && string(fields[stateField]) == timeWait {
			n++
		}
	}
	return n
}
