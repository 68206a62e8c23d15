package acceptance

import (
	"bytes"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
	"github.com/haldir-lb/haldir/test/guesttest"
)

// Each cell is played by a process of its own, on this kernel or in a guest. It prints the record, and the table
// judges that.

var playFlag = flag.Bool("play", false, "play one cell, and print its record for the process that judges it")

const (
	recordMark = "record: "
	// cellTimeout ends a player that hangs.
	cellTimeout = 10 * time.Minute
	// sideBySide is how many cells run at the same time on this kernel. They mostly wait.
	sideBySide = 6
	// attempts is how often a cell is played on a machine that is too busy for it.
	attempts = 3
)

// programs has the paths of the program under test, and of the last release.
type programs struct{ current, lastRelease string }

func (p programs) environment() []string {
	return []string{"HALDIR_BINARY=" + p.current, testenv.ReleaseVariable + "=" + p.lastRelease}
}

// playerFlags makes these tests a player.
func playerFlags(p place) []string {
	if l := p.recipe.layout; l.generated() {
		return []string{"-test.run=^TestLayouts$", "-test.v", "-play", "-layouts=" + l.String()}
	}
	return []string{"-test.run=^TestTable$", "-test.v", "-play", "-rows=" + p.recipe.name, "-columns=" + p.column.name}
}

func runPlayer(t *testing.T, p place) {
	versions := programs{current: testenv.Haldir(t), lastRelease: os.Getenv(testenv.ReleaseVariable)}
	text, err := json.Marshal(play(t, p, versions))
	testenv.Must(t, err)
	fmt.Printf("%s%s\n", recordMark, text)
}

// parseRecord finds the record in the output of a player that has ended with this error.
func parseRecord(output string, ended error) (r judge.Record, err error) {
	before, rest, found := strings.Cut(output, recordMark)
	text, after, _ := strings.Cut(rest, "\n")
	if ended != nil || !found {
		return r, fmt.Errorf("the cell was not played to its end: %v\n%s%s", ended, before, after)
	}
	return r, json.Unmarshal([]byte(text), &r)
}

// playHere plays cells on this kernel, spread over its processors.
func (tb *table) playHere(places []place) {
	waiting := make(chan place, len(places))
	for _, p := range places {
		waiting <- p
	}
	close(waiting)
	processors := testenv.Processors(tb)
	var running sync.WaitGroup
	for i := range sideBySide {
		cpu := processors[i%len(processors)]
		running.Go(func() {
			for p := range waiting {
				tb.playOn(cpu, p)
			}
		})
	}
	running.Wait()
}

// playOn plays a cell on one processor, and enters its record.
func (tb *table) playOn(cpu int, p place) {
	r, err := playOnce(tb.Context(), tb.versions, cpu, p)
	for range attempts - 1 {
		if err == nil && r.Inconclusive() {
			fmt.Printf("%-26s again, because the machine stalled%s\n", p, firstOfEachRule(r.Breaches()))
			r, err = playOnce(tb.Context(), tb.versions, cpu, p)
		}
	}
	tb.enter(p, r, err)
}

// playOnce gives the player priority, because an interval of 100 ms does not suit a busy machine. It binds the whole
// cell to one processor, as in a guest. A hypervisor pauses processors one by one, and a process on a paused one looks
// hung from the others.
func playOnce(ctx context.Context, versions programs, cpu int, p place) (judge.Record, error) {
	ctx, cancel := context.WithTimeout(ctx, cellTimeout)
	defer cancel()
	self, err := os.Executable()
	if err != nil {
		return judge.Record{}, err
	}
	args := []string{"--cpu-list", strconv.Itoa(cpu), "nice", "-n", "-10", self}
	player := exec.CommandContext(ctx, "taskset", append(args, playerFlags(p)...)...)
	player.Env = append(os.Environ(), versions.environment()...)
	player.WaitDelay = testenv.Patience
	output, err := player.CombinedOutput()
	return parseRecord(string(output), err)
}

var (
	guestPrograms = []string{
		"bash", "nsenter", "mount", "mkdir", "cp", "ln", "cat", "tail", "sleep", "sysctl", "ip", "nft", "nginx",
	}
	guestVersions = programs{current: "/data/haldir", lastRelease: "/data/last-release"}
)

// guestFiles returns all that a guest needs for some cells, and the step that runs these tests there.
func (tb *table) guestFiles(places []place) (guest.Files, guest.Step) {
	files := guest.Files{guestVersions.current: tb.versions.current}
	if tb.versions.lastRelease != "" {
		files[guestVersions.lastRelease] = tb.versions.lastRelease
	}
	for _, program := range guestPrograms {
		testenv.Must(tb, files.AddProgram(program))
	}
	for _, p := range places {
		if p.recipe.proxies() {
			testenv.Must(tb, files.AddProgram("haproxy"))
		}
		if p.recipe.hasUDP() {
			files[streamModule] = streamModule
		}
		if path := p.recipe.rulesInGuest(); p.recipe.firewall != nil && files[path] == "" {
			files[path] = p.recipe.recordRules(tb)
		}
	}
	tests, err := guesttest.Step(tb.Context(), nil, files, ".", tb.TempDir(), nil)
	testenv.Must(tb, err)
	return files, tests
}

// playInGuest plays cells in one guest, one after the other.
func (tb *table) playInGuest(places []place, files guest.Files, tests guest.Step) {
	var steps []guest.Step
	for _, p := range places {
		step := tests
		step.Args = slices.Concat(tests.Args, playerFlags(p))
		steps = append(steps, step)
	}
	var output bytes.Buffer
	enterNext := func(result guest.Result) {
		var ended error
		if result.ExitStatus() != 0 {
			ended = fmt.Errorf("%v", result)
		}
		r, err := parseRecord(output.String(), ended)
		tb.enter(places[0], r, err)
		places = places[1:]
		output.Reset()
	}
	options := guest.Options{
		Kernel:           *kernelFlag,
		CPUs:             1,
		CoarseTimers:     true,
		InstructionClock: true,
		DoubleSpeed:      places[0].recipe.layout.generated(), // a move keeps the largest layouts busy for seconds
		Files:            files,
		Env:              guestVersions.environment(),
		BootTimeout:      cellTimeout, // a busy machine must not fail these rows
		Timeout:          cellTimeout,
		Stdout:           &output,
		Stderr:           &output,
		OnResult:         enterNext,
	}
	if _, err := guest.RunAll(tb.Context(), options, steps); err != nil {
		tb.Errorf("the guest has not played %v: %v\n%s", places, err, &output)
	}
}
