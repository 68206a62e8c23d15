package timeline

import (
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
)

// parse reads events in the form "second kind subject from to", where "-" is empty and "_" is a space.
func parse(lines string) (events []journal.Event) {
	for line := range strings.Lines(strings.TrimSpace(lines)) {
		f := strings.Fields(line)
		for i := range f {
			f[i] = strings.NewReplacer("_", " ", "-", "").Replace(f[i])
		}
		second, _ := strconv.Atoi(f[0])
		e := journal.Event{At: time.Unix(int64(second), 0), Kind: journal.Kind(f[1]), Subject: f[2], From: f[3], To: f[4]}
		if e.Kind == journal.KindTakeover {
			e.Move = &journal.Move{Routers: []string{e.Subject}, To: "lvs2", Kind: journal.MoveFailure, Cause: "nginx is down"}
		}
		if e.Kind == journal.KindMove { // its last field is the command
			request := journal.Request{Command: e.To}
			e.Move = &journal.Move{Routers: []string{e.Subject}, Kind: journal.MovePlanned, Request: request}
			e.Gained = e.From == "gained"
		}
		events = append(events, e)
	}
	return events
}

func TestOneEntryPerIncidentOrCommand(t *testing.T) {
	tests := map[string]struct{ events, want string }{
		"a drill": {`
			0 drill failover - began
			0 transition web master leaving
			1 transition web leaving backup
			1 linger web - began
			1 operator failover - handed_over
			40 transition web backup master
			40 operator failback - done
			41 drill failover - passed
			61 linger web - ended`, "drill passed, moved unknown, moved unknown"},
		"a killed drill": {`
			0 drill node - began
			99 health rs up down
			200 drill node - began
			230 drill node - failed`, "drill began; health down; drill failed"},
		"a failure and its recovery": {`
			0 health nginx up down
			0 transition web master backup
			1 takeover web - -
			5 pair - ok not_redundant
			8 health nginx down up
			13 pair - not_redundant ok`,
			"health down, moved failure, pair not redundant; health up, pair ok"},
		"commands recorded after their effects": {`
			0 transition web master leaving
			1 transition web leaving backup
			1 move web - failover
			1 operator failover - handed_over
			20 ipvs - - changed
			20 reload - - applied
			25 transition web backup master
			25 move web gained failback
			25 operator failback - done`,
			"moved planned failover; reload applied; moved planned failback"},
		"a command that only coincides with a move": {`
			0 reload - - applied
			1 transition web master backup
			1 move web - -
			2 operator failover - not_handed_over`,
			"reload applied; moved planned; operator not handed over"},
		"a director that hung": {`
			0 reload - - applied
			5 start lvs1 - director_process_restarted_after_its_death
			9 pair - - ok`, "reload applied; start " + journal.DirectorRestarted + ", pair ok"},
		"a crash": {`
			0 pair - - ok
			30 start lvs1 - started
			4 takeover web - -
			0 crash lvs1 - died`, "pair ok; crash died; moved failure; start started"},
		"a failure right after a command": {`
			0 reload - - applied
			1 health rs1 up down
			1 health rs2 up down
			2 ipvs - - changed`, "reload applied; health down, health down"},
		"a start": {`
			0 start lvs1 - started
			0 health rs unknown up
			0 transition web init backup
			3 transition web backup master
			8 pair - - ok`, "start started, transition backup; moved unknown, pair ok"},
		"no move or verdict is folded away": {`
			0 transition web backup master
			2 transition web master backup
			4 pair - ok not_served
			9 pair - not_served ok`, "moved unknown; moved unknown, pair not served; pair ok"},
	}
	for name, test := range tests {
		events := parse(test.events)
		var entries []string
		kept := 0
		for _, e := range Entries(api.OtherEvents{Events: events}, nil) {
			var rows []string
			for _, r := range e.Summary() {
				text := string(r.Kind) + " " + r.To
				if m := r.Combined; m != nil {
					text = strings.TrimSpace("moved " + string(m.Kind) + " " + m.Request.Command)
				}
				rows = append(rows, text)
			}
			entries = append(entries, strings.Join(rows, ", "))
			kept += len(e.Events())
		}
		if got := strings.Join(entries, "; "); got != test.want {
			t.Errorf("%s:\n got %s\nwant %s", name, got, test.want)
		}
		if kept != len(events) {
			t.Errorf("%s: the entries have %d of %d events", name, kept, len(events))
		}
	}
}

func TestEntriesHaveTheMovesOfAllNodes(t *testing.T) {
	heard := journal.Move{Routers: []string{"web", "db"}, From: "a", To: "b", Kind: journal.MovePlanned}
	asked := heard
	asked.Request = journal.Request{Command: "failover", Node: "a", By: "alice"}
	unseen := journal.Move{From: "a", To: "c", Kind: journal.MoveFailure, Cause: "silence"}
	here := api.OtherEvents{Node: "b", Events: recorded(11, "b", heard)}
	others := []api.OtherEvents{
		{Node: "a", Events: recorded(10, "a", asked)},
		{Node: "c", Events: recorded(12, "c", unseen)},
	}
	var got []string
	for _, e := range Entries(here, others) {
		for _, r := range e.Summary() {
			topic, text := r.Describe()
			got = append(got, topic+" "+text+", "+strconv.Itoa(len(e.Events()))+" events here")
		}
	}
	want := []string{"a -> b db, web: haldir failover on a, by alice, 3 events here", "a -> c web: silence, 0 events here"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestRoleChangeNamesAllItsRouters(t *testing.T) {
	events := parse("0 transition web backup init\n0 transition db backup init\n0 transition mail init backup")
	if got := Entries(api.OtherEvents{Events: events}, nil)[0].Summary()[0].Subject; got != "db, web" {
		t.Errorf("the summary is about %q, want db and web", got)
	}
}
