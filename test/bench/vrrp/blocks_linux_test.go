package vrrpbench

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkManyAnycastBlocks compares the processor time for 100 and for 1,000 anycast blocks.
func BenchmarkManyAnycastBlocks(b *testing.B) {
	compareSizes(b, "anycast blocks", 100, func(count, variant int) string {
		var text strings.Builder
		for i := range count {
			fmt.Fprintf(&text, "[[anycast]]\nname = \"a%d\"\ninterface = %q\n", i, linkName(0))
			address := fmt.Sprintf("10.50.%d.%d", i/250, i%250+1)
			fmt.Fprintf(&text, "addresses = [%q]\nlinger = \"0s\"\n", address)
			text.WriteString("track = [{ file = \"/nonexistent\", up_when = \"absent\" }]\n")
		}
		firstLinger := fmt.Sprintf(`"%ds"`, variant)
		return strings.Replace(text.String(), `"0s"`, firstLinger, 1)
	})
}

// BenchmarkManySNATServices compares the processor time for 300 and for 3,000 services with snat.
func BenchmarkManySNATServices(b *testing.B) {
	testenv.IPVS(b)
	compareSizes(b, "snat services", 300, func(count, variant int) string { return servicesText("snat", count, variant) })
}

// BenchmarkReloadOfSNATServices compares the processor time for a reload of one weight among 3,000 services with snat,
// and with nat.
func BenchmarkReloadOfSNATServices(b *testing.B) {
	testenv.IPVS(b)
	haldir := needsHaldir(b)
	reload := func(forward string) time.Duration {
		const count, original, changed = 3000, 0, 1
		return measureJobs(b, haldir, servicesText(forward, count, original), servicesText(forward, count, changed))["reload"]
	}
	for b.Loop() {
		result := fmt.Sprintf("%.0f / %.0f", ms(reload("snat")), ms(reload("nat")))
		record("reload, 3000 services with snat / nat: CPU", "ms", result, "-", "at most twice")
	}
}

// servicesText returns a configuration with many services. Its variants differ in one weight.
func servicesText(forward string, count, variant int) string {
	var text strings.Builder
	fmt.Fprintf(&text, "[[vrrp]]\nname = \"edge\"\ninterface = %q\nrouter_id = 1\n", linkName(0))
	text.WriteString("priority = { a = 150, b = 100 }\naddresses = [\"10.0.1.1/16\"]\n")
	for i := range count {
		fmt.Fprintf(&text, "[[service]]\nname = \"s%d\"\nlisten = [\"10.0.1.1:%d\"]\n", i, 1000+i)
		fmt.Fprintf(&text, "forward = %q\nload = \"always\"\n[[service.real]]\naddress = \"10.0.0.2\"\n", forward)
	}
	fmt.Fprintf(&text, "weight = %d\n", 1+variant)
	return text.String()
}

// compareSizes measures a configuration with count blocks, and with ten times as many. Its variants 0 and 1 differ in
// one value.
func compareSizes(b *testing.B, what string, count int, text func(count, variant int) string) {
	haldir := needsHaldir(b)
	const original, changed = 0, 1
	tenfold := 10 * count
	for b.Loop() {
		few := measureJobs(b, haldir, text(count, original), text(count, changed))
		more := measureJobs(b, haldir, text(tenfold, original), text(tenfold, changed))
		for _, job := range []string{"check", "start", "reload"} {
			name := fmt.Sprintf("%s, %d / %d %s: CPU", job, count, tenfold, what)
			result := fmt.Sprintf("%.0f / %.0f", ms(few[job]), ms(more[job]))
			record(name, "ms", result, "-", "at most 15 times")
		}
	}
}

// measureJobs returns the processor time of a check, of a start, and of a reload with the changed text.
func measureJobs(b *testing.B, haldir, text, changed string) map[string]time.Duration {
	m := newSingle(b, time.Second)
	conf := filepath.Join(m.dir, "haldir.toml")
	runDir := filepath.Join(m.dir, "a")
	run := func(arguments ...string) (cpu time.Duration, err error) {
		command := exec.Command(haldir, arguments...)
		var output []byte
		m.a.Do(b, func() { output, err = command.CombinedOutput() })
		if err != nil {
			return 0, fmt.Errorf("haldir %s: %w: %s", arguments[0], err, output)
		}
		return command.ProcessState.UserTime() + command.ProcessState.SystemTime(), nil
	}
	m.writeFile(conf, text)
	check, err := run("check", "--node", "a", conf)
	testenv.Must(b, err)

	node := m.startHaldirWith(haldir, "a", text)
	defer node.Stop()
	testenv.Await(b, "the start", func() bool {
		log, _ := os.ReadFile(m.logPath("a"))
		return strings.Contains(string(log), "director process started")
	})
	awaitRest(node)
	start := node.CPU()

	m.writeFile(conf, changed)
	_, err = run("reload", "--run-dir", runDir)
	testenv.Must(b, err)
	reload := node.CPU() - start
	return map[string]time.Duration{"check": check, "start": start, "reload": reload}
}

// awaitRest waits until a program has finished its work. In the guest, a start keeps it busy for many seconds.
func awaitRest(p *testenv.Process) {
	const period = 3 * time.Second
	for {
		before := p.CPU()
		letRun(period)
		if p.CPU()-before < period/4 {
			return
		}
	}
}
