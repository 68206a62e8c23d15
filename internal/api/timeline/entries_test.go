package timeline

import (
	"strconv"
	"strings"
	"testing"
	"time"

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
			e.Move = &journal.Move{Routers: []string{e.Subject}, To: "lvs2", Cause: "nginx is down"}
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
			61 linger web - ended`, "drill passed"},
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
			"health down, takeover backup, pair not redundant; health up, pair ok"},
		"commands recorded after their effects": {`
			0 transition web master leaving
			1 transition web leaving backup
			1 operator failover - handed_over
			2 ipvs - - changed
			2 reload - - applied
			5 transition web backup master
			5 operator failback - done`,
			"operator handed over, transition backup; reload applied; operator done, transition master"},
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
			8 pair - - ok`, "start started, transition master, pair ok"},
		"no move or verdict is folded away": {`
			0 transition web backup master
			2 transition web master backup
			4 pair - ok not_served
			9 pair - not_served ok`, "transition master; transition backup, pair not served; pair ok"},
	}
	for name, test := range tests {
		events := parse(test.events)
		var entries []string
		kept := 0
		for _, e := range Entries(events) {
			var rows []string
			for _, r := range e.Summary() {
				kind := r.Kind
				if r.Failed {
					kind = journal.KindTakeover
				}
				rows = append(rows, string(kind)+" "+r.To)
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
