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
	found, err := os.Stat(program(installed()))
	if err != nil || !os.SameFile(here, found) {
		t.Errorf("program = %s, which is not what runs (%v)", program(installed()), err)
	}
	if path := program(os.DevNull); path != RunningProgram {
		t.Errorf("with another file in its place, program = %s, want %s", path, RunningProgram)
	}
}
