package acceptance

import (
	"fmt"
	"os"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/test/acceptance/internal/judge"
)

// fault is a mistake in a program, which a cell of the quick start has to find.
type fault struct {
	// command and script make the mistake: the script runs before that command of haldir.
	command, script string
	column          string
	rule            judge.Rule
	breach          string // a part of its text
}

// with returns a script that adds a setting to the virtual router.
func with(setting string) string {
	return fmt.Sprintf(`grep -qF '%[1]s' %[2]s || sed -i '/^router_id/a %[1]s' %[2]s`, setting, "/etc/haldir/haldir.toml")
}

var faults = []fault{
	{"run", with(`linger = "0s"`), "failover", judge.Harmless, `after "failover", busy`},
	{"run", with(`max_pause = "0s"`), "stall", judge.Prompt, "connection reset"},
	{"run", with(`interval = "300ms"`), "crash", judge.Prompt, "the manual allows 361ms"},
	{"status", "echo OK: web1 serves; exit", "backup-closed", judge.Truthful, "the pair is not redundant"},
	{"run", "ip route add blackhole 10.9.0.0/24", "reload", judge.Clean, "has blackhole 10.9.0.0/24"},
	{"maintenance", "exit", "maintenance", judge.Effective, "the address is on [web1], want web2"},
	{"reload", "kill -SEGV $$", "bad-reload", judge.Effective, "want a refusal"},
}

func TestFaultyProgramsFailTheirCells(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	if _, inside := guest.Inside(); inside {
		t.Skip("the guest is too slow for the quick start")
	}
	quickStart := pick(t, rows, "quick-start", row.String)[0].read(t)
	quickStart.needPrograms(t)
	haldir := testenv.Haldir(t)
	processors := testenv.Processors(t)
	var running sync.WaitGroup
	for i, f := range faults {
		p := place{recipe: quickStart, column: pick(t, columns, f.column, column.String)[0]}
		wrapper := f.wrap(t, haldir)
		running.Go(func() {
			err := f.find(func() (judge.Record, error) {
				return playOnce(t.Context(), programs{current: wrapper}, processors[i%len(processors)], p)
			})
			if err != nil {
				t.Errorf("%q: %v", f.script, err)
			}
		})
	}
	running.Wait()
}

// find plays a cell, and returns an error unless the judge finds the fault. Stalls of the machine extend the judge's
// deadlines and can hide a slow program, so a stalled cell is played again.
func (f fault) find(play func() (judge.Record, error)) error {
	for attempt := 1; ; attempt++ {
		r, err := play()
		if err != nil {
			return err
		}
		breaches := r.Breaches()
		if slices.ContainsFunc(breaches, f.causes) {
			return nil
		}
		if attempt == attempts || !r.Machine.StalledIn(r.Watched) {
			return fmt.Errorf("no breach of rule %d with %q%s\n%s",
				f.rule, f.breach, firstOfEachRule(breaches), r.Timeline())
		}
	}
}

func TestMissedFaultIsOnlyPlayedAgainAfterAStall(t *testing.T) {
	for stall, want := range map[time.Duration]int{100 * time.Millisecond: 1, time.Second: attempts} {
		played := 0
		err := faults[0].find(func() (judge.Record, error) {
			played++
			machine := judge.Machine{Stalls: []judge.Period{{Until: stall}}, Tolerance: 200 * time.Millisecond}
			return judge.Record{Machine: machine, Watched: judge.Period{Until: time.Minute}}, nil
		})
		if err == nil || played != want {
			t.Errorf("after a stall of %v: %d plays and the error %v, want %d and an error", stall, played, err, want)
		}
	}
}

// wrap returns the path of a script that is haldir with the fault.
func (f fault) wrap(t *testing.T, haldir string) string {
	const script = "#!/bin/sh\nif [ \"$1\" = %s ]; then %s; fi\nexec '%s' \"$@\"\n"
	path := t.TempDir() + "/haldir"
	testenv.Must(t, os.WriteFile(path, fmt.Appendf(nil, script, f.command, f.script, haldir), 0o755))
	return path
}

func (f fault) causes(b judge.Breach) bool {
	return b.Rule == f.rule && strings.Contains(b.Text, f.breach)
}
