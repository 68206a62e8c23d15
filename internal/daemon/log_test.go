package daemon

import (
	"strings"
	"testing"
)

// The prefixes are those of sd-daemon(3).
func TestJournalGetsThePriorityOfEachLine(t *testing.T) {
	t.Setenv(debugVariable, "")
	var text strings.Builder
	newLogger(&text, true /* journaled */).Debug("hidden")
	EnableDebug()
	log := newLogger(&text, true /* journaled */)
	log.Error("a")
	log.Warn("b")
	log.Info("c")
	log.Debug("d")
	want := "<3>level=ERROR msg=a\n<4>level=WARN msg=b\n<6>level=INFO msg=c\n<7>level=DEBUG msg=d\n"
	if text.String() != want {
		t.Errorf("the journal gets %q, want %q", text.String(), want)
	}
}
