package daemon

import (
	"os"
	"runtime"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

func TestChildStartsWithFewProcessorsAndCanUseAll(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	const all = 7
	command := Daemon{}.childCommands("/usr/sbin/haldir", false /* booted */, all)
	for _, variable := range command(supervisor.Checker, true /* upgraded */).Environ() {
		name, value, _ := strings.Cut(variable, "=")
		t.Setenv(name, value)
	}
	if got := os.Getenv("GOMAXPROCS"); got != "2" {
		t.Errorf("the child starts with GOMAXPROCS=%s", got)
	}
	useOne := processorSwitch()
	for one, want := range map[bool]int{true: 1, false: all} {
		useOne(one)
		if got := runtime.GOMAXPROCS(0); got != want {
			t.Errorf("the child uses %d processors, want %d", got, want)
		}
	}
}
