package load

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// These tests compare the work of loading a config at two sizes. With ten times the services, linear work grows about
// tenfold and quadratic work a hundredfold.
const (
	fewServices  = 100
	manyServices = 1000
	mostGrowth   = 25
)

func TestLoadingAllocatesInProportionToTheConfig(t *testing.T) {
	for _, s := range shapes() {
		t.Run(s.name, func(t *testing.T) {
			allocated := func(services int) uint64 {
				load := s.loading(t, services)
				var before, after runtime.MemStats
				runtime.ReadMemStats(&before)
				load()
				runtime.ReadMemStats(&after)
				return after.TotalAlloc - before.TotalAlloc
			}
			few := allocated(fewServices)
			many := allocated(manyServices)
			if many > mostGrowth*few {
				t.Errorf("loading allocates %d bytes for %d services, and %d for %d", few, fewServices, many, manyServices)
			}
		})
	}
}

// A search doesn't have to allocate anything, so this test runs BenchmarkLoad with coverage counters, which say exactly
// how often each piece of code has run. They don't cover the standard library, so they miss a loop in slices.Contains.
func TestNoCodeRunsOutOfProportionToTheConfig(t *testing.T) {
	testenv.Long(t)
	program := filepath.Join(t.TempDir(), "load.test")
	build := exec.Command("go", "test", "-c", "-vet=off", "-covermode=atomic", "-coverpkg=../...", "-o", program)
	if out, err := build.CombinedOutput(); err != nil {
		t.Fatalf("building the benchmark: %v: %s", err, out)
	}
	for _, s := range shapes() {
		t.Run(s.name, func(t *testing.T) {
			few := countRuns(t, program, s, fewServices)
			many := countRuns(t, program, s, manyServices)
			if len(many) == 0 {
				t.Fatal("the benchmark ran no code")
			}
			for code, runs := range many {
				// Some code only runs in a large config, which is fine as long as it runs once per service.
				if runs > manyServices && runs > mostGrowth*few[code] {
					t.Errorf("%s runs %d times for %d services, and %d times for %d",
						code, few[code], fewServices, runs, manyServices)
				}
			}
		})
	}
}

// countRuns loads a shape once, and returns how often each piece of code ran, by its position in the source.
func countRuns(t *testing.T, program string, s shape, services int) map[string]int {
	t.Helper()
	path := filepath.Join(t.TempDir(), "profile")
	bench := exec.Command(program, "-test.run=^$", "-test.bench=^BenchmarkLoad$/^"+s.name+"$", "-test.benchtime=1x",
		"-test.coverprofile="+path, fmt.Sprint("-services=", services))
	if out, err := bench.CombinedOutput(); err != nil {
		t.Fatalf("running the benchmark: %v: %s", err, out)
	}
	profile, err := os.ReadFile(path)
	testenv.Must(t, err)
	_, lines, _ := strings.Cut(string(profile), "\n") // the first line names the mode
	counts := map[string]int{}
	for line := range strings.Lines(lines) {
		var code string
		var statements, runs int
		_, err := fmt.Sscan(line, &code, &statements, &runs)
		testenv.Must(t, err)
		if runs > 0 {
			counts[code] += runs
		}
	}
	return counts
}
