package testenv_test

import (
	"flag"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// ending records how a helper ends a test.
type ending struct {
	testing.TB
	text string
}

func (*ending) Attr(string, string) {}

func (e *ending) Fatalf(format string, args ...any) { e.end("fails: "+format, args) }

func (e *ending) Skipf(format string, args ...any) { e.end("skips: "+format, args) }

func (e *ending) end(format string, args []any) {
	e.text = fmt.Sprintf(format, args...)
	runtime.Goexit()
}

func endingOf(t *testing.T, test func(testing.TB)) string {
	e := &ending{TB: t}
	var running sync.WaitGroup
	running.Go(func() { test(e) })
	running.Wait()
	return e.text
}

func TestShortTestGetsNoOtherProgramEvenIfItIsInstalled(t *testing.T) {
	before := fmt.Sprint(testing.Short())
	testenv.Must(t, flag.Set("test.short", "true"))
	defer flag.Set("test.short", before)
	tests := map[string]func(testing.TB){
		"fails: make test does not install sh": func(tb testing.TB) { testenv.Tool(tb, "sh") },
		"fails: a short test asks for sh":      func(tb testing.TB) { testenv.Program(tb, "shell", "sh") },
	}
	for want, test := range tests {
		if got := endingOf(t, test); !strings.HasPrefix(got, want) {
			t.Errorf("the test %q, want %q", got, want)
		}
	}
}

func TestMissingRequirementFailsOnlyIfItIsListed(t *testing.T) {
	for list, want := range map[string]string{"root": "skips", "root,relay": "fails"} {
		t.Setenv(testenv.RequireVariable, list)
		got := endingOf(t, func(tb testing.TB) { testenv.Missing(tb, "relay", "no dup") })
		if !strings.HasPrefix(got, want) || !strings.HasSuffix(got, "no dup") {
			t.Errorf("with %s the test %q, want that it %s with the reason", list, got, want)
		}
	}
}

func TestMakeTestInstallsEachTool(t *testing.T) {
	firstList, _, _ := strings.Cut(testenv.Page(t, "test/scripts/install-test-tools"), "\n)\n")
	for _, tool := range testenv.Tools {
		if !strings.Contains(firstList, "["+tool+"]=") {
			t.Errorf("the first list of test/scripts/install-test-tools lacks %s", tool)
		}
	}
}
