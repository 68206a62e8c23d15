package journal

import (
	"cmp"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const patience = 20 * time.Second

var noon = time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC)

// event returns an event with the subject i, at i seconds after noon.
func event(i int) Event {
	sinceNoon := time.Duration(i) * time.Second
	return Event{
		At:      noon.Add(sinceNoon),
		Kind:    KindTransition,
		Subject: fmt.Sprint(i),
	}
}

// openJournal returns a journal that has read its earlier events.
func openJournal(t *testing.T, path string) *Journal {
	t.Helper()
	j := New(path)
	j.Start()
	t.Cleanup(func() { j.Close(patience) })
	<-j.Recalled()
	return j
}

func subjects(events []Event) string {
	var all []string
	for _, e := range events {
		all = append(all, e.Subject)
	}
	return strings.Join(all, " ")
}

// checkSubjects checks the subjects of all events, separated by spaces, and returns the events.
func checkSubjects(t *testing.T, j *Journal, when, want string) []Event {
	t.Helper()
	all, _ := j.After(0, time.Time{})
	if got := subjects(all); got != want {
		t.Errorf("%s: events %q, want %q", when, got, want)
	}
	return all
}

func TestEventsSurviveARestart(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "events.jsonl")
	j := openJournal(t, path)
	full := Event{
		At:      noon,
		Kind:    KindOperator,
		Subject: "failover",
		From:    "a",
		To:      "b",
		Reason:  "c",
		Detail:  "d, e",
		By:      "alice",
	}
	j.Add(full)
	j.Add(event(1))
	j.Close(patience)

	j = openJournal(t, path)
	j.Add(event(2))
	all := checkSubjects(t, j, "after a restart", "failover 1 2")
	full.ID = all[0].ID
	if all[0] != full {
		t.Errorf("the event came back as %+v, want %+v", all[0], full)
	}
	if problem, lost := j.Trouble(); problem != "" || lost != 0 {
		t.Errorf("trouble: %q, %d lost", problem, lost)
	}
	j.Close(patience)
	checkSubjects(t, openJournal(t, path), "after another one", "failover 1 2")
}

// The clock of a host may be wrong until it is synchronized. Earlier events must survive that.
func TestEventsSurviveAClockThatWentBack(t *testing.T) {
	path := filepath.Join(t.TempDir(), "state", "events.jsonl")
	j := openJournal(t, path)
	j.Add(event(1))
	j.Add(event(2))
	j.Close(patience)

	j = New(path)
	j.Add(event(-3600))
	j.Start()
	t.Cleanup(func() { j.Close(patience) })
	<-j.Recalled()
	j.Add(event(-3500))
	all := checkSubjects(t, j, "with the clock an hour behind", "1 2 -3600 -3500")
	byID := func(a, b Event) int { return cmp.Compare(a.ID, b.ID) }
	if !slices.IsSortedFunc(all, byID) {
		t.Errorf("the IDs do not grow: %+v", all)
	}
}

// IDs grow even if the clock stands still or is set back.
func TestIDsGrow(t *testing.T) {
	j := New("unused")
	for _, at := range []time.Time{noon, noon, noon.Add(-time.Hour), noon.Add(time.Second)} {
		j.Add(Event{At: at})
	}
	all, _ := j.After(0, time.Time{})
	for i := 1; i < len(all); i++ {
		if all[i].ID <= all[i-1].ID {
			t.Errorf("ID %d after %d", all[i].ID, all[i-1].ID)
		}
	}
	if rest, _ := j.After(all[1].ID, time.Time{}); len(rest) != 2 {
		t.Errorf("%d events after the second of four, want 2", len(rest))
	}
	if recent, _ := j.After(0, noon); len(recent) != 3 {
		t.Errorf("%d events since noon, want 3", len(recent))
	}
}

func TestNewEventWakesFollowers(t *testing.T) {
	j := New("unused")
	_, changed := j.After(0, time.Time{})
	select {
	case <-changed:
		t.Fatal("a follower was notified without an event")
	default:
	}
	j.Add(event(1))
	select {
	case <-changed:
	default:
		t.Error("a follower was not notified of an event")
	}
}

func TestMemoryIsBounded(t *testing.T) {
	j := New("unused")
	for i := range MaxEvents + 10 {
		j.Add(event(i))
	}
	all, _ := j.After(0, time.Time{})
	if len(all) != MaxEvents || all[0].Subject != "10" {
		t.Errorf("%d events from %s, want %d from 10", len(all), all[0].Subject, MaxEvents)
	}
	// Nothing was written, so the removed events are lost.
	if _, lost := j.Trouble(); lost != 10 {
		t.Errorf("%d lost, want 10", lost)
	}
}

func TestFilesAreBounded(t *testing.T) {
	testenv.Long(t)
	dir := t.TempDir()
	j := openJournal(t, filepath.Join(dir, "events.jsonl"))
	long := strings.Repeat("x", maxText)
	const each, rounds = 200, 20 // twice the size of both files
	for i := range rounds {
		for k := range each {
			e := event(i*each + k)
			e.From = long
			e.To = long
			e.Reason = long
			e.Detail = long
			e.By = long
			j.Add(e)
		}
		// Events may be lost if they are added faster than they are written.
		j.Close(0)
		j.Close(patience)
		j = openJournal(t, filepath.Join(dir, "events.jsonl"))
	}
	entries, err := os.ReadDir(dir)
	if err != nil || len(entries) != 2 {
		t.Errorf("files %v, %v, want 2", entries, err)
	}
	for _, entry := range entries {
		if info, _ := entry.Info(); info.Size() > maxFile {
			t.Errorf("%s has %d octets, more than %d", entry.Name(), info.Size(), maxFile)
		}
	}
	all, _ := j.After(0, time.Time{})
	const maxEventSize = 10 * maxText // in a file, with room to spare
	if least := maxFile / maxEventSize; len(all) < least {
		t.Fatalf("%d events are left, want at least %d", len(all), least)
	}
	last := all[len(all)-1]
	const lastAdded = each*rounds - 1
	if want := fmt.Sprint(lastAdded); last.Subject != want {
		t.Errorf("the last event is %s, want %s", last.Subject, want)
	}
}

// A crash may cut off a line, and a damaged disk may return any content.
func TestInvalidLinesAreSkipped(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.jsonl")
	text := `{"id":1,"at":"2030-01-02T12:00:00Z","kind":"start","subject":"a"}` + "\nnonsense\n" +
		`{"id":2}` + "\n" +
		`{"id":1,"subject":"again"}` + "\n" +
		`{"id":3,"at":"2030-01-02T12:00:01Z","kind":"start","subject":"b"}` + "\n" +
		`{"id":4,"at":"2030-01-`
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	j := openJournal(t, path)
	checkSubjects(t, j, "after a crash", "a  b") // the second event has no subject
	j.Add(event(9))
	j.Close(patience)
	checkSubjects(t, openJournal(t, path), "what came after the line that was cut off", "a  b 9")
}

// Events stay in memory while the disk fails, and are written later.
func TestFailedWriteIsRetried(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "state", "events.jsonl")
	if err := os.WriteFile(filepath.Join(dir, "state"), nil, 0o600); err != nil {
		t.Fatal(err)
	}
	j := openJournal(t, path)
	j.Add(event(1))
	testenv.Await(t, "the trouble to be known", func() bool {
		problem, _ := j.Trouble()
		return strings.Contains(problem, "not a directory")
	})
	if err := os.Remove(filepath.Join(dir, "state")); err != nil {
		t.Fatal(err)
	}
	j.Add(event(2))
	testenv.Await(t, "the trouble to be over", func() bool {
		problem, _ := j.Trouble()
		return problem == ""
	})
	j.Close(patience)
	checkSubjects(t, openJournal(t, path), "afterwards", "1 2")
}

// The stuck disk is a pipe without a reader.
func TestStuckDiskDoesNotBlock(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.jsonl")
	if err := syscall.Mkfifo(path, 0o600); err != nil {
		t.Fatal(err)
	}
	j := New(path)
	j.Start()
	for i := range 2 * MaxEvents {
		j.Add(event(i))
	}
	all, _ := j.After(0, time.Time{})
	if len(all) != MaxEvents {
		t.Errorf("%d events in memory, want %d", len(all), MaxEvents)
	}
	began := time.Now()
	j.Close(50 * time.Millisecond)
	if took := time.Since(began); took > patience {
		t.Errorf("closing took %v", took)
	}
	// Let the goroutine end.
	writer, err := os.OpenFile(path, os.O_RDWR, 0)
	if err != nil {
		t.Fatal(err)
	}
	_ = os.Remove(path)
	_ = writer.Close()
	<-j.Recalled()
	j.Close(patience)
}

// A power failure may leave many zeros, and earlier versions wrote longer lines.
func TestLongLineDoesNotHideOthers(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.jsonl")
	line := func(id int, detail string) string {
		const format = `{"id":%d,"at":"2030-01-02T12:00:00Z","kind":"start","subject":"%d","detail":"%s"}` + "\n"
		return fmt.Sprintf(format, id, id, detail)
	}
	text := line(1, "") +
		strings.Repeat("\x00", 100_000) + "\n" +
		line(2, "") +
		line(3, strings.Repeat(`\u003c`, 50_000)) +
		line(4, `\u001b[31m`)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	j := openJournal(t, path)
	all := checkSubjects(t, j, "after a power cut", "1 2 3 4")
	if len(all) != 4 {
		t.Fatalf("%d events, want 4", len(all))
	}
	if n := len(all[2].Detail); n > 2*maxText {
		t.Errorf("a detail of %d octets, want it shortened", n)
	}
	if got := all[3].Detail; got != ".[31m" {
		t.Errorf("detail %q, want it without the escape character", got)
	}
	j.Add(Event{At: noon, Kind: KindReload, Subject: "5\n6", Detail: strings.Repeat("<", 100_000)})
	j.Close(patience)
	checkSubjects(t, openJournal(t, path), "what is added", "1 2 3 4 5.6")
}

// The unreadable file is renamed, and the problem stays visible.
func TestUnreadableFileIsSetAside(t *testing.T) {
	path := filepath.Join(t.TempDir(), "events.jsonl")
	if err := os.Mkdir(path, 0o700); err != nil {
		t.Fatal(err)
	}
	j := openJournal(t, path)
	j.Add(event(1))
	j.Close(patience)
	if problem, _ := j.Trouble(); !strings.Contains(problem, path+".damaged") {
		t.Errorf("trouble: %q, want the name under which the folder is kept", problem)
	}
	checkSubjects(t, openJournal(t, path), "after it was set aside", "1")
}

func TestEventString(t *testing.T) {
	tests := map[string]Event{
		"transition edge: backup to master (master silent)": {
			Kind:    KindTransition,
			Subject: "edge",
			From:    "backup",
			To:      "master",
			Reason:  "master silent",
		},
		"operator maintenance: on (new kernel), by root for alice": {
			Kind:    KindOperator,
			Subject: "maintenance",
			To:      "on",
			Detail:  "new kernel",
			By:      "root for alice",
		},
		"health web 192.0.2.11:80: up to down (timeout, after 1s)": {
			Kind:    KindHealth,
			Subject: "web 192.0.2.11:80",
			From:    "up",
			To:      "down",
			Reason:  "timeout",
			Detail:  "after 1s",
		},
		"start": {Kind: KindStart},
	}
	for text, e := range tests {
		if got := e.String(); got != text {
			t.Errorf("%q, want %q", got, text)
		}
	}
}
