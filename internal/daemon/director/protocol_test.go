package director

import (
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/checker"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/testutil/formats"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

var update = flag.Bool("update", false, "write the lists of fields and the record of moves")

// During an upgrade, processes of two versions exchange messages, and the new version reads the files in the run
// directory.
func TestProtocolBetweenProcessesStaysCompatible(t *testing.T) {
	version := fmt.Sprintf("protocol %d", supervisor.Protocol)
	present := map[string]bool{version: true}
	messages := []any{
		supervisor.Hello{}, supervisor.Children{},
		speaker.Configure{}, speaker.Link{}, speaker.Handover{}, speaker.Standing{}, speaker.Partners{},
		speaker.StatusRequest{}, speaker.State{}, vrrp.Transition{}, vrrp.MasterPriority{},
		checker.Targets{}, checker.Verdicts{}, checker.HistoryRequest{}, checker.History{},
		healthcheck.Verdict{}, healthcheck.Digest{},
		supervisor.Ready{}, supervisor.ExecState{},
		apply.CleanupPlan{}, apply.RecordedServices{},
		desired.RemovedDest{}, desired.Override{}, ipvsctl.SyncDaemon{},
	}
	for _, message := range messages {
		typ := reflect.TypeOf(message)
		for _, shape := range formats.Shapes(typ.String(), typ) {
			present[shape] = true
		}
	}
	addNames(t, present)
	const file = "testdata/protocol.txt"
	if *update {
		sorted := slices.Sorted(maps.Keys(present))
		text := strings.Join(sorted, "\n") + "\n"
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	before, err := os.ReadFile(file)
	if err != nil {
		t.Fatal(err)
	}
	for line := range strings.Lines(string(before)) {
		line = strings.TrimSpace(line)
		if !present[line] {
			t.Errorf("%s: is gone. If a released program has it, raise supervisor.Protocol; "+
				"then write the file again with -update", line)
		}
		delete(present, line)
	}
	for line := range present {
		t.Errorf("%s: is new. Write the file anew with -update, so that it is missed when it goes", line)
	}
}

// protocolName matches other parts of the protocol: kinds of messages, environment variables, the order of the
// inherited links, and flags.
var protocolName = regexp.MustCompile(`(?m)\b(Kind\w+|\w+Variable)\s+= "[^"]+"` +
	`|^\t(Speaker|Director|Checker):\s+\{[\w, ]+\}` +
	`|"--[a-z-]+"`)

// addNames adds a line for each match in the source.
func addNames(t *testing.T, all map[string]bool) {
	patterns := []string{
		"../../supervisor/*.go", "../speaker/*.go", "../checker/*.go",
		"../../daemon/run.go", "../../daemon/successor.go",
	}
	for _, pattern := range patterns {
		files, err := filepath.Glob(pattern)
		if err != nil || len(files) == 0 {
			t.Fatalf("no source at %s (%v)", pattern, err)
		}
		for _, file := range files {
			text, err := os.ReadFile(file)
			if err != nil {
				t.Fatal(err)
			}
			for _, name := range protocolName.FindAllString(string(text), -1) {
				if !strings.HasSuffix(file, "_test.go") {
					folder := filepath.Base(filepath.Dir(file))
					singleSpaced := strings.Join(strings.Fields(name), " ")
					all[folder+" "+singleSpaced] = true
				}
			}
		}
	}
}
