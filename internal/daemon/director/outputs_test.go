package director_test

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/condition"
	"github.com/haldir-lb/haldir/internal/api/metrics"
	"github.com/haldir-lb/haldir/internal/cli"
	"github.com/haldir-lb/haldir/internal/daemon/director"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

func TestAllOutputsAgreeOnEachCause(t *testing.T) {
	var played []api.Cause
	for _, incident := range director.Incidents {
		played = append(played, incident.LVS1.Cause, incident.LVS2.Cause)
		t.Run(incident.Name, func(t *testing.T) {
			want := map[string]director.Expected{"lvs1": incident.LVS1, "lvs2": incident.LVS2}
			for node, outputs := range incident.Play(t) {
				t.Run(node, func(t *testing.T) {
					compareOutputs(t, outputs, want[node])
					checkRows(t, outputs.Status, want[node])
				})
			}
		})
	}

	reference, err := os.ReadFile("../../../docs/reference/status.md")
	testenv.Must(t, err)
	_, section, _ := strings.Cut(string(reference), "\n## Causes\n")
	section, _, _ = strings.Cut(section, "\n## ")
	for _, cause := range declaredCauses(t) {
		if !slices.Contains(played, cause) {
			t.Errorf("no incident has the cause %s", cause)
		}
		if !strings.Contains(section, "\n| `"+string(cause)+"` |") {
			t.Errorf("the reference lacks the cause %s", cause)
		}
	}
}

// declaredCauses reads the source, so that no list can miss a new constant.
func declaredCauses(t *testing.T) (all []api.Cause) {
	source, err := os.ReadFile("../../api/causes.go")
	testenv.Must(t, err)
	for _, match := range regexp.MustCompile(`= "(.*)"`).FindAllSubmatch(source, -1) {
		all = append(all, api.Cause(match[1]))
	}
	if len(all) == 0 {
		t.Fatal("no causes are declared there")
	}
	return all
}

var (
	// checkStatuses has the exit statuses of haldir status --check.
	checkStatuses = map[api.PairState]int{
		api.PairOK: 0, api.PairDiffers: 1, api.PairNotRedundant: 1,
		api.PairTwoMasters: 2, api.PairNotServed: 2, api.PairCutOff: 3,
	}
	// ages differ between the outputs, which are made at different moments.
	ages = regexp.MustCompile(`[\d.]+ (ms|s|min)\b`)
)

func compareOutputs(t *testing.T, o director.Outputs, want director.Expected) {
	wantLine := func(output, text, line string) {
		t.Helper()
		lines := strings.Split(ages.ReplaceAllString(text, "…"), "\n")
		if !slices.Contains(lines, ages.ReplaceAllString(line, "…")) {
			t.Errorf("%s lacks the line %q:\n%.1000s", output, line, text)
		}
	}
	status := statusCommand(t, o.Status)

	var decoded struct{ Pair map[string]any }
	text, _ := status("--json")
	testenv.Must(t, json.Unmarshal([]byte(text), &decoded))
	field := func(name string) string {
		value, _ := decoded.Pair[name].(string)
		return value
	}
	sameCause := field("cause") == string(want.Cause) && field("cause_node") == want.Node
	if field("state") != string(want.State) || !sameCause || !strings.Contains(field("remedy"), want.Remedy) {
		t.Fatalf("the JSON has %v, want %+v", decoded.Pair, want)
	}

	text, _ = status()
	wantLine("the status", text, field("text")+phrase.IfSet(" Remedy: %s", field("remedy")))
	first, _, _ := strings.Cut(text, "\n")
	text, code := status("--check")
	wantLine("--check", text, first)
	if code != checkStatuses[want.State] {
		t.Errorf("--check exits with %d", code)
	}

	var scraped strings.Builder
	testenv.Must(t, metrics.Write(&scraped, &o.Status))
	wantLine("/metrics", scraped.String(),
		fmt.Sprintf("haldir_verdict_info{state=%q,cause=%q,cause_node=%q} 1", want.State, want.Cause, want.Node))
	wantLine("systemd", o.Systemd, field("text"))

	hook := strings.Join(o.Hook, "\n")
	if want.State == api.PairOK {
		wantLine("the hook of a node without an alarm", hook, "")
		return
	}
	wantLine("the hook", hook, "HALDIR_STATE="+strings.ToUpper(string(want.State)))
	wantLine("the hook", hook, "HALDIR_CAUSE="+string(want.Cause))
	wantLine("the hook", hook, "HALDIR_CAUSE_NODE="+want.Node)
	wantLine("the hook", hook, "HALDIR_REASON="+field("text"))
	wantLine("the hook", hook, "HALDIR_DETAIL="+field("remedy"))
}

// checkRows checks that the blamed node looks wrong, and that the other one doesn't unless the fault affects both.
func checkRows(t *testing.T, s api.Status, want director.Expected) {
	shared := slices.Contains([]api.Cause{api.CauseSplitBrain, api.CauseRealServers, api.CauseLeader}, want.Cause)
	for _, n := range condition.OfRouters(s)[0] {
		unheard := n.Silent > 0
		wantWrong := n.Node == want.Node || shared || unheard
		if looksWrong := n.Level != condition.Healthy; looksWrong != wantWrong {
			t.Errorf("the row of %s is %+v, and the verdict is %q", n.Node, n.Condition, s.Pair.Text)
		}
	}
}

// recordedDaemon answers with a status from fake time, in which no socket works.
type recordedDaemon struct {
	api.Backend
	status api.Status
}

func (d recordedDaemon) Status(context.Context) (api.Status, error) { return d.status, nil }

// statusCommand returns a function that runs haldir status for a daemon with a status.
func statusCommand(t *testing.T, s api.Status) func(flags ...string) (output string, code int) {
	dir, err := os.MkdirTemp("", "run") // t.TempDir is too long for a socket
	testenv.Must(t, err)
	listener, err := api.Listen(filepath.Join(dir, api.SocketName))
	testenv.Must(t, err)
	var server sync.WaitGroup
	server.Go(func() { _ = api.Serve(t.Context(), listener, recordedDaemon{status: s}, slog.New(slog.DiscardHandler)) })
	t.Cleanup(func() {
		server.Wait()
		testenv.Must(t, os.RemoveAll(dir))
	})
	return func(flags ...string) (string, int) {
		var out strings.Builder
		code := cli.Run(t.Context(), s.Release, append([]string{"status", "--run-dir", dir}, flags...), &out, &out)
		return out.String(), code
	}
}
