package acceptance

import (
	"cmp"
	"errors"
	"flag"
	"fmt"
	"os"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

var (
	kernelFlag    = flag.String("kernel", guest.DefaultKernel, "`series` of the kernel for the rows with IPVS")
	guestsFlag    = flag.Int("guests", runtime.NumCPU(), "`number` of guests that share the rows with IPVS")
	timelinesFlag = flag.Bool("timelines", false, "also print the timelines of the cells that pass")
	strictFlag    = flag.Bool("strict", false, "fail if a selected cell is skipped")
)

func TestMain(m *testing.M) {
	if status, ok := guest.Dispatch(); ok {
		os.Exit(status)
	}
	os.Exit(m.Run())
}

// TestTable plays the selected cells, and prints the table. Rows with a proxy run on this kernel, the others in guests.
func TestTable(t *testing.T) {
	forbidSkip(t)
	testenv.Long(t)
	testenv.Root(t)
	places := selected(t)
	if *playFlag {
		runPlayer(t, places[0])
		return
	}
	if _, inside := guest.Inside(); inside {
		t.Skip("it starts its own guests")
	}
	tb := newTable(t, places)
	tb.playAll()
	fmt.Print("\nEach cell shows the longest gap between two answers to new connections, in seconds.\n\n")
	fmt.Print(render(tb.places, func(p place) string {
		return cmp.Or(tb.marks[p.String()], "FAIL") // its guest has ended
	}))
}

// playAll plays each cell on this kernel or in a guest.
func (tb *table) playAll() {
	var here, inGuests []place
	for _, p := range tb.places {
		if p.recipe.inGuest() {
			inGuests = append(inGuests, p)
		} else {
			here = append(here, p)
		}
	}

	var running sync.WaitGroup
	if len(inGuests) > 0 {
		files, tests := tb.guestFiles(inGuests)
		for _, share := range deal(inGuests, *guestsFlag) {
			running.Go(func() { tb.playInGuest(share, files, tests) })
		}
	}
	tb.playHere(here)
	running.Wait()
}

// deal distributes cells among at most n shares, in turn.
func deal(places []place, n int) [][]place {
	shares := make([][]place, min(n, len(places)))
	for i, p := range places {
		shares[i%n] = append(shares[i%n], p)
	}
	return shares
}

// table collects the results of the cells.
type table struct {
	*testing.T
	places   []place
	versions programs
	enter    func(place, judge.Record, error) // receives each cell's record
	mu       sync.Mutex
	marks    map[string]string // by the names of the places
}

// newTable finds or builds the programs. In a clone that lacks the last release, it leaves out the cells that need it.
func newTable(t *testing.T, places []place) *table {
	for _, p := range places {
		p.recipe.needPrograms(t)
	}
	tb := &table{T: t, places: places, marks: make(map[string]string)}
	tb.enter = tb.judgeCell
	tb.versions.current = testenv.Haldir(t)
	tb.versions.lastRelease = os.Getenv(testenv.ReleaseVariable)
	old := func(p place) bool { return p.column.old }
	if tb.versions.lastRelease == "" && slices.ContainsFunc(places, old) {
		program := t.TempDir() + "/haldir"
		err := testenv.BuildLastRelease(t.Context(), program)
		if errors.Is(err, testenv.ErrNoRelease) {
			t.Run("upgrade", func(t *testing.T) {
				forbidSkip(t)
				t.Skip(err)
			})
			tb.places = slices.DeleteFunc(places, old)
			return tb
		}
		testenv.Must(t, err)
		tb.versions.lastRelease = program
	}
	return tb
}

// forbidSkip makes a test fail that skips, if the run has to judge all its cells.
func forbidSkip(t *testing.T) {
	t.Cleanup(func() {
		if *strictFlag && t.Skipped() {
			t.Error("a selected cell was not judged")
		}
	})
}

// judgeCell judges a cell, as a subtest.
func (tb *table) judgeCell(p place, r judge.Record, err error) {
	tb.mu.Lock()
	defer tb.mu.Unlock()
	mark := "FAIL" // unless it can be judged
	tb.Run(p.String(), func(t *testing.T) {
		forbidSkip(t)
		testenv.Must(t, err)
		breaches := r.Breaches()
		broken := judge.Broken(breaches)
		if *timelinesFlag || len(broken) > 0 {
			fmt.Printf("\n%s%s\n%s\n", p, firstOfEachRule(breaches), r.Timeline()) // at once, unlike the log of a test
		}
		gap := fmt.Sprintf(" %.2f", r.LongestGap().Seconds())
		switch {
		case len(broken) == 0:
			mark = passingMark(p) + gap
		case r.Inconclusive() && !slices.Contains(broken, judge.Truthful): // no stall excuses a repeated false report
			mark = "busy"
			t.Skip("the machine was too busy for the timers of the recipe")
		default:
			mark = fmt.Sprint("FAIL ", broken, gap)
			t.Errorf("the cell breaks the rules %v", broken)
		}
	})
	tb.marks[p.String()] = mark
	fmt.Printf("%-26s %s\n", p, mark)
}

// firstOfEachRule lists the first few breaches of each rule.
func firstOfEachRule(breaches []judge.Breach) string {
	const few = 5
	var text strings.Builder
	seen := make(map[judge.Rule]int)
	for _, b := range breaches {
		seen[b.Rule]++
		if seen[b.Rule] <= few {
			fmt.Fprint(&text, "\n", b)
		}
	}
	return text.String()
}
