package vrrpbench

import (
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"testing"
	"text/tabwriter"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	status := m.Run()
	printTable()
	os.Exit(status)
}

// row is one line of the table.
type row struct{ what, unit, haldir, keepalived, required string }

var table []row

// record adds a line to the table. required describes the required result.
func record(what, unit, haldir, keepalived, required string) {
	table = append(table, row{what, unit, haldir, keepalived, required})
}

func printTable() {
	if len(table) == 0 {
		return
	}
	w := tabwriter.NewWriter(os.Stdout, 0, 0, 2, ' ', 0)
	fmt.Fprintln(w, "\nWHAT\tUNIT\tHALDIR\tKEEPALIVED\tREQUIRED")
	for _, r := range table {
		fmt.Fprintf(w, "%s\t%s\t%s\t%s\t%s\n", r.what, r.unit, r.haldir, r.keepalived, r.required)
	}
	_ = w.Flush()
}

// needsHaldir returns the path of haldir, or skips the benchmark.
func needsHaldir(b *testing.B) string {
	b.Helper()
	testenv.Root(b)
	haldir := os.Getenv("HALDIR_BINARY")
	if haldir == "" {
		b.Skip("HALDIR_BINARY is not set: run make bench-vrrp")
	}
	return haldir
}

// needsBoth returns the paths of both programs, or skips the benchmark.
func needsBoth(b *testing.B) (haldir, keepalived string) {
	b.Helper()
	haldir = needsHaldir(b)
	keepalived, err := exec.LookPath("keepalived")
	if err != nil {
		b.Skipf("needs keepalived: %v", err)
	}
	return haldir, keepalived
}

// drills returns the number of repetitions: count, or HALDIR_BENCH_DRILLS if that is less.
func drills(count int) int {
	if n, err := strconv.Atoi(os.Getenv("HALDIR_BENCH_DRILLS")); err == nil {
		return min(n, count)
	}
	return count
}

// span returns the duration of a measurement: d, or HALDIR_BENCH_SPAN if that is less.
func span(d time.Duration) time.Duration {
	if s, err := time.ParseDuration(os.Getenv("HALDIR_BENCH_SPAN")); err == nil {
		return min(s, d)
	}
	return d
}

// quantileMs returns a quantile in milliseconds. For p99, q is 0.99.
func quantileMs(all []time.Duration, q float64) float64 {
	if len(all) == 0 {
		return 0
	}
	sorted := slices.Sorted(slices.Values(all))
	rank := int(q * float64(len(sorted)))
	rank = min(rank, len(sorted)-1)
	return ms(sorted[rank])
}

// quantiles formats p50, p99 and the maximum, in milliseconds.
func quantiles(all []time.Duration) string {
	return fmt.Sprintf("%.1f / %.1f / %.1f", quantileMs(all, 0.5), quantileMs(all, 0.99), quantileMs(all, 1))
}

func ms(d time.Duration) float64 { return float64(d) / float64(time.Millisecond) }

// percentOfCore returns the load of processes that used some CPU time within an elapsed time.
func percentOfCore(used, elapsed time.Duration) float64 {
	return 100 * used.Seconds() / elapsed.Seconds()
}

// letRun lets the programs under test run for a time.
func letRun(d time.Duration) { <-time.After(d) }
