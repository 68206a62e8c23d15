// Package racy has two data races that only happen in the first run: one in a test, and one in a child process whose
// exit status nobody checks.
package racy

import (
	"os"
	"os/exec"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) {
	if os.Getenv("RACY_CHILD") != "" {
		race()
		os.Exit(0)
	}
	os.Exit(testenv.WatchRaces(m).Run())
}

func race() {
	count := 0
	done := make(chan struct{})
	go func() {
		count++
		close(done)
	}()
	count++
	<-done
}

func isFirstRun(t *testing.T) bool {
	return os.Mkdir(os.Getenv("STORY_MARK")+t.Name(), 0o700) == nil
}

func TestRaces(t *testing.T) {
	if isFirstRun(t) {
		race()
	}
}

func TestStartsAChildThatRaces(t *testing.T) {
	if isFirstRun(t) {
		child := exec.Command(os.Args[0])
		child.Env = append(os.Environ(), "RACY_CHILD=1")
		_ = child.Run()
	}
}

func TestFailsOnce(t *testing.T) {
	if isFirstRun(t) {
		t.Error("the first time")
	}
}
