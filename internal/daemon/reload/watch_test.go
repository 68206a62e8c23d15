package reload

import (
	"os"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// watched is a Reloader that watches its files, in fake time.
type watched struct {
	*Reloader
	t *testing.T
}

func watchedTest(t *testing.T, test func(w watched)) {
	synctest.Test(t, func(t *testing.T) {
		r := startReloader(t)
		r.CheckStart = func() error {
			_, err := r.Load(nil, nil)
			return err
		}
		test(watched{r, t})
	})
}

// write replaces the file, and gives it the fake time.
func (w watched) write(text string) {
	testenv.Must(w.t, os.WriteFile(w.Path, []byte(text), 0o600))
	testenv.Must(w.t, os.Chtimes(w.Path, time.Now(), time.Now()))
}

// wantAfter lets some time pass, and checks that the only problem contains a text. An empty text means no problem.
func (w watched) wantAfter(d time.Duration, want string) {
	w.t.Helper()
	for range d / time.Second {
		time.Sleep(time.Second)
		w.Tick(time.Now())
		synctest.Wait()
	}
	all := w.env.Problems.List()
	if refusal := w.State().Refusal; refusal != "" {
		all = append(all, "refused: "+refusal)
	}
	healthy := want == "" && len(all) == 0
	reported := want != "" && len(all) == 1 && strings.Contains(all[0], want)
	if !healthy && !reported {
		w.t.Errorf("the problems are %q, want %q", all, want)
	}
}

const untilReported = steadyTime + 2*watchInterval

func TestInvalidFileIsAProblemUntilItIsCorrected(t *testing.T) {
	watchedTest(t, func(w watched) {
		w.write(fileOf(256)[0].Text)
		w.wantAfter(untilReported, "the next start would not accept the configuration files: "+w.Path+":6:")
		w.write(fileOf(257)[0].Text)
		w.wantAfter(time.Second, "would not accept")
		w.write(fileOf(2)[0].Text)
		w.wantAfter(time.Second, "")

		testenv.Must(t, os.Remove(w.Path))
		w.wantAfter(untilReported, "no such file")
		w.write(fileOf(2)[0].Text)
		reconfigure(w.t, w.Reloader, api.ReconfigureRequest{})
		w.wantAfter(0, "")
	})
}

func TestValidEditAndFileThatIsBeingWrittenAreNoProblem(t *testing.T) {
	watchedTest(t, func(w watched) {
		text := fileOf(2)[0].Text
		for length := range 10 {
			w.write(text[:length])
			w.wantAfter(steadyTime-watchInterval, "")
		}
		w.write(text)
		w.wantAfter(untilReported, "")
	})
}

func TestRefusedReloadIsReportedOnceAndUntilTheCorrection(t *testing.T) {
	watchedTest(t, func(w watched) {
		w.write(fileOf(256)[0].Text)
		w.wantAfter(untilReported, "would not accept")
		reconfigure(w.t, w.Reloader, api.ReconfigureRequest{})
		w.wantAfter(untilReported, "refused: ")
		w.write(fileOf(2)[0].Text)
		w.wantAfter(time.Second, "")
	})
}

func TestRefusalOfValidFilesLastsWhileTheyAreUnchanged(t *testing.T) {
	watchedTest(t, func(w watched) {
		w.RecordRefusal(w.t.Context(), api.ReconfigureRequest{}, api.ReloadResult{Errors: []string{"two masters"}})
		w.wantAfter(untilReported, "refused: two masters")
	})
}

func TestHangingDiskBlocksNeitherTickNorReload(t *testing.T) {
	watchedTest(t, func(w watched) {
		disk := make(chan error)
		readers := 0
		w.CheckStart = func() error {
			readers++
			return <-disk
		}
		w.write(fileOf(2)[0].Text)
		w.wantAfter(3*untilReported, "")
		if result := reconfigure(w.t, w.Reloader, api.ReconfigureRequest{}); !result.Applied || readers != 1 {
			t.Errorf("%+v, and %d goroutines wait for the disk", result, readers)
		}
		close(disk)
	})
}
