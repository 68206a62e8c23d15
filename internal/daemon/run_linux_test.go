package daemon

import (
	"os"
	"testing"
)

func TestProgramIsTheOneThatRuns(t *testing.T) {
	here, err := os.Stat(RunningProgram)
	if err != nil {
		t.Fatal(err)
	}
	path := ownProgramPath(installedPath())
	found, err := os.Stat(path)
	if err != nil || !os.SameFile(here, found) {
		t.Errorf("ownProgramPath = %s, which is not what runs (%v)", path, err)
	}
	if path := ownProgramPath(os.DevNull); path != RunningProgram {
		t.Errorf("with another file in its place, ownProgramPath = %s, want %s", path, RunningProgram)
	}
}
