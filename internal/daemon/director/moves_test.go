package director

import (
	"flag"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var (
	allMoves = flag.Bool("moves", false, "make TestMoves play all lines that -run selects, not only a sample")
	showLogs = flag.Bool("logs", false, "make TestMoves print the logs of both nodes")
)

// sampleEvery is the distance between the lines that TestMoves plays by default. It is prime, so that the sample has
// all events.
const sampleEvery = 127

// TestMoves plays each setup through a first and a second event, and compares what clients saw with testdata/moves.
// docs/development/reliability.md describes the files and the flags.
func TestMoves(t *testing.T) {
	testenv.Simulation(t)
	firsts := occurrences(func(e event) place { return e.first })
	seconds := occurrences(func(e event) place { return e.second })
	count := 0
	for _, s := range setups {
		t.Run(s.String(), func(t *testing.T) {
			record := readRecord(t, s)
			var order []string
			for _, first := range firsts {
				for _, second := range seconds {
					l := story{s, first, second}
					order = append(order, l.key())
					count++
					sampled := count%sampleEvery == 0
					recorded := record.results[l.key()] != ""
					if sampled || *update || (*allMoves && recorded) {
						t.Run(first.String()+"/"+second.String(), func(t *testing.T) { record.check(t, l) })
					}
				}
			}
			if *update {
				record.write(t, order)
			}
		})
	}
}

// occurrence is an event in one place.
type occurrence struct {
	event
	on place
}

func occurrences(where func(event) place) (all []occurrence) {
	for _, e := range siteEvents {
		for _, on := range []place{onMaster, onBackup} {
			if where(e)&on != 0 {
				all = append(all, occurrence{e, on})
			}
		}
	}
	return all
}

func (o occurrence) String() string {
	if o.on == onBackup {
		return o.name + ", backup"
	}
	return o.name
}

// play returns the outcome, or false if the event cannot happen there.
func (o occurrence) play(s *site) (outcome, bool) {
	m := s.target.Load()
	if o.on == onBackup {
		m = m.other
	}
	if !o.possible(m) {
		return outcome{}, false
	}
	planned := o.isPlanned() && s.holder() != nobody
	result := s.watch(func() {
		m.node.log.Info("EVENT: " + o.name)
		o.do(m)
	})
	result.dropped = result.dropped && planned
	return result, true
}

// story is one line of a record.
type story struct {
	setup         setup
	first, second occurrence
}

const keyFormat = "%-22s %-27s"

func (l story) key() string { return fmt.Sprintf(keyFormat, l.first, l.second) }

// play returns the rest of the line. It is empty if one of the events cannot happen.
func (l story) play(t *testing.T) (result string) {
	synctest.Test(t, func(t *testing.T) {
		log := discardLog()
		if *showLogs {
			log = slog.New(slog.NewTextHandler(t.Output(), nil))
		}
		s := startSite(t, l.setup, log)
		before, happened := l.first.play(s)
		if !happened {
			return
		}
		if after, happened := l.second.play(s); happened {
			result = fmt.Sprintf("%-7s %v", before.holder, after)
		}
	})
	return result
}

// moveRecord is the golden file of a setup.
type moveRecord struct {
	setup   setup
	results map[string]string // by story.key
}

const keyEnd = "| "

func (r moveRecord) path() string { return filepath.Join("testdata", "moves", r.setup.String()+".txt") }

func readRecord(t *testing.T, s setup) moveRecord {
	r := moveRecord{s, make(map[string]string)}
	text, err := os.ReadFile(r.path())
	if !*update {
		testenv.Must(t, err)
	}
	for line := range strings.Lines(string(text)) {
		if key, result, found := strings.Cut(line, keyEnd); found {
			r.results[key] = strings.TrimSpace(result)
		}
	}
	return r
}

func (r moveRecord) check(t *testing.T, l story) {
	got := l.play(t)
	if *update {
		r.results[l.key()] = got
	}
	if want := r.results[l.key()]; got != want {
		t.Errorf("%s:\n     %s\n got %s\nwant %s", r.path(), resultHeading, got, want)
	}
}

const resultHeading = "between after   moves  unserved"

func (r moveRecord) write(t *testing.T, order []string) {
	var text strings.Builder
	for line := range strings.Lines(r.setup.text()) {
		text.WriteString("# " + line)
	}
	text.WriteString("\n" + fmt.Sprintf(keyFormat, "first event", "second event") + keyEnd + resultHeading + "\n")
	for _, key := range order {
		if result := r.results[key]; result != "" {
			text.WriteString(key + keyEnd + result + "\n")
		}
	}
	testenv.Must(t, os.WriteFile(r.path(), []byte(text.String()), 0o644))
}
