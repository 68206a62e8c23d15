package guest_test

import (
	"errors"
	"fmt"
	"os"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	beats     = 3000
	beatEvery = 100 * time.Millisecond
	hostPause = 3 * time.Second
)

// metronome prints a line, and then wakes up regularly. It fails if it wakes up much too late.
func metronome() int {
	fmt.Println("begun")
	last := time.Now()
	for range beats {
		time.Sleep(beatEvery)
		now := time.Now()
		if gap := now.Sub(last); gap > hostPause/2 {
			fmt.Fprintln(os.Stderr, "a beat took", gap)
			return 1
		}
		last = now
	}
	return 0
}

func TestInstructionClockHidesAPauseOfTheHost(t *testing.T) {
	needGuest(t)
	var stdout pauser
	var stderr strings.Builder
	o := guest.Options{InstructionClock: true, CPUs: 1, Memory: 512, Stdout: &stdout, Stderr: &stderr}
	steps := []guest.Step{program(t, "metronome", nil)}
	results, err := guest.RunAll(t.Context(), o, steps)
	testenv.Must(t, err)

	if stdout.pauses == 0 {
		t.Error("QEMU was not paused")
	}
	if results[0].ExitStatus() != 0 {
		t.Errorf("the metronome noticed the pause: %s: %s", results[0], &stderr)
	}
}

// pauser stops QEMU for a while whenever the guest prints something.
type pauser struct{ pauses int }

func (p *pauser) Write(output []byte) (int, error) {
	children := testenv.Children(os.Getpid())
	if len(children) == 0 {
		return 0, errors.New("QEMU is not running")
	}
	qemu := children[0]
	stopErr := syscall.Kill(qemu, syscall.SIGSTOP)
	time.Sleep(hostPause)
	continueErr := syscall.Kill(qemu, syscall.SIGCONT)
	p.pauses++
	return len(output), errors.Join(stopErr, continueErr)
}
