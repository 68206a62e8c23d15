package cli

import (
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/lab/guest"
)

// By the clock of a busy host, a node in the guest takes seconds for a handover, and the demonstration fails.
func TestGuestOfTheDemonstrationCountsInstructionsAndSaysSo(t *testing.T) {
	var out strings.Builder
	c := labDemoCommand{
		host:   labHost{tryRights: func() error { return fs.ErrPermission }},
		screen: &progressWriter{out: &out, show: func(string) {}},
	}
	d := c.newGuestDemo(t.Context(), []lab.Spec{lab.DefaultSpec(lab.ForwardDR)}, false)
	options := d.lab.options()
	if !options.InstructionClock {
		t.Error("the guest has the clock of the host")
	}
	options.OnStart(guest.Step{})
	options.OnStart(guest.Step{Name: labReport})
	if strings.Count(out.String(), "the VM's own clock") != 1 {
		t.Errorf("the output should name the clock once: %q", out.String())
	}
}

func TestPreparationOfAGuestIsShownFromItsCurrentStep(t *testing.T) {
	var shown []string
	d := guestDemo{progress: func(step string) { shown = append(shown, step) }}
	d.prepare("installing")
	d.prepare("downloading")
	d.showPreparation()
	d.prepare("booting")
	if want := []string{"downloading", "booting"}; !slices.Equal(shown, want) {
		t.Errorf("shown %q, want %q", shown, want)
	}
}

func TestProgressStaysBelowWholeLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		w := &progressWriter{out: &out, show: func(text string) { fmt.Fprintf(&out, "<%s>", strings.TrimSpace(text)) }}
		stop := w.start()
		w.setActivity("booting")
		fmt.Fprint(w, "one\ntw")
		<-time.After(500 * time.Millisecond)
		fmt.Fprint(w, "o\n")
		stop()
		const want = "<>one\n<[0.2 s] booting><[0.4 s] booting><>two\n<>"
		if out.String() != want {
			t.Errorf("the terminal got %q, want %q", out.String(), want)
		}
	})
}
