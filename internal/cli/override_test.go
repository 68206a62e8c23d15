package cli_test

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// scriptedBackend returns its servers one after another: the first for an order, the next ones for queries.
type scriptedBackend struct {
	fixedBackend
	servers []api.Server
	orders  *[]api.Order
	refuse  error
	asked   *int
}

func (s scriptedBackend) Order(_ context.Context, order api.Order) (api.Server, error) {
	*s.orders = append(*s.orders, order)
	if s.refuse != nil {
		return api.Server{}, s.refuse
	}
	return s.servers[0], nil
}

func (s scriptedBackend) Server(context.Context, string, string) (api.Server, error) {
	last := len(s.servers) - 1
	if *s.asked < last { // the last server is repeated
		*s.asked++
	}
	return s.servers[*s.asked], nil
}

// runOrder runs a command against a daemon that answers like the backend, and also returns the orders that it got.
func runOrder(
	t *testing.T, backend scriptedBackend, args ...string,
) (status int, stdout, stderr string, orders []api.Order) {
	t.Helper()
	backend.orders = &orders
	backend.asked = new(int)
	dir := serveBackend(t, backend)
	command, rest := args[0], args[1:]
	args = append([]string{command, "--run-dir", dir}, rest...)
	status, stdout, stderr = haldir(args...)
	return status, stdout, stderr, orders
}

func realServer(weight, active uint32, list ...api.Override) api.Server {
	return api.Server{
		Service:   "web",
		Real:      "192.0.2.11",
		Overrides: list,
		Changed:   true,
		Master:    true,
		Loaded:    1,
		Listeners: 1,
		Weight:    weight,
		Active:    active,
		At:        time.Date(2030, 1, 2, 12, 0, 0, 0, time.UTC),
	}
}

func TestOverrideWarnsIfItHoldsOnOneNode(t *testing.T) {
	nodes := api.PairStatus{Nodes: []string{"lvs1", "lvs2"}}
	pair := fixedBackend{status: api.Status{Node: "lvs1", Pair: nodes}}
	shared := []api.Partnership{{Node: "lvs2"}}
	for _, others := range [][]api.Partnership{nil, shared} {
		server := realServer(0, 0, api.Override{What: api.OverrideDrain, Ended: time.Now()})
		server.Others = others
		backend := scriptedBackend{fixedBackend: pair, servers: []api.Server{server}, orders: new([]api.Order)}
		dir := serveBackend(t, backend)
		for _, command := range []string{"drain", "disable"} {
			status, _, stderr := haldir(command, "web", "192.0.2.11", "--run-dir", dir)
			warns := strings.Contains(stderr, "applies only to lvs1, not to lvs2")
			wantWarning := others == nil
			if status != exitDone || warns != wantWarning {
				t.Errorf("%s, shared with %v: exit status %d, %q", command, others, status, stderr)
			}
		}
	}
}

func TestOverrideFailsIfItMissesANodeThatRuns(t *testing.T) {
	tests := map[string]int{api.PartnerSilent: exitDone, "it does not answer": exitProblem}
	for problem, want := range tests {
		server := realServer(0, 0, api.Override{What: api.OverrideDrain, Ended: time.Now()})
		server.Others = []api.Partnership{{Node: "lvs2", Problem: problem}}
		for _, command := range []string{"drain", "disable", "enable"} {
			backend := scriptedBackend{servers: []api.Server{server}}
			status, stdout, _, _ := runOrder(t, backend, command, "web", "192.0.2.11")
			if status != want || !strings.Contains(stdout, "lvs2 will follow when it can be reached: "+problem) {
				t.Errorf("%s, if %s: exit status %d, want %d; %q", command, problem, status, want, stdout)
			}
		}
	}
}

func TestOrderCommands(t *testing.T) {
	backend := scriptedBackend{servers: []api.Server{realServer(1, 2)}}
	tests := map[string]api.Order{
		"undrain web 192.0.2.11":                      {Action: "undrain"},
		"undrain web 192.0.2.11 --here":               {Action: "undrain", Here: true},
		"disable web 192.0.2.11 --reason disk":        {Action: "disable", Reason: "disk"},
		"enable web 192.0.2.11":                       {Action: "enable"},
		"weight web 192.0.2.11 65535":                 {Action: "weight", Weight: 65535},
		"weight web 192.0.2.11 configured":            {Action: "configured"},
		"drain web 192.0.2.11 --no-wait --timeout 1h": {Action: "drain", Timeout: api.MillisecondsOf(time.Hour)},
		// In an order, 0 would mean the drain time of the service.
		"drain web 192.0.2.11 --no-wait --timeout 0": {Action: "drain", Timeout: api.MillisecondsOf(time.Microsecond)},
	}
	for line, want := range tests {
		want.Service = "web"
		want.Real = "192.0.2.11"
		status, stdout, stderr, orders := runOrder(t, backend, strings.Fields(line)...)
		if status != exitDone || !slices.Equal(orders, []api.Order{want}) {
			t.Errorf("%s: status %d, orders %+v, want %+v; %s", line, status, orders, want, stderr)
		}
		const said = "web 192.0.2.11: as configured; in the kernel with weight 1, 2 active and 0 inactive connections\n"
		if stdout != said {
			t.Errorf("%s: printed %q, want %q", line, stdout, said)
		}
	}
}

func TestInvalidOrderCommands(t *testing.T) {
	tests := map[string]string{
		"weight web 192.0.2.11 65536":   `weight "65536" is neither a number from 0 to 65535 nor "configured"`,
		"weight web 192.0.2.11 -- -1":   `weight "-1" is neither`,
		"weight web 192.0.2.11 -1":      "-1: negative numbers are not allowed",
		"weight web 192.0.2.11":         "missing argument WEIGHT (usage: haldir weight SERVICE REAL WEIGHT)",
		"drain":                         "missing argument REAL",
		"drain web 192.0.2.11 --force":  "--force is not needed",
		"enable ::1 --timeout 1m":       "--timeout needs --wait",
		"enable ::1 --wait --timeout 0": "must be more than 0",
	}
	for line, want := range tests {
		status, _, stderr, orders := runOrder(t, scriptedBackend{}, strings.Fields(line)...)
		if status != exitUsage || !strings.Contains(stderr, want) {
			t.Errorf("%s: status %d, %q; want status %d and %q", line, status, stderr, exitUsage, want)
		}
		if len(orders) != 0 {
			t.Errorf("%s: sent the orders %v, want none", line, orders)
		}
	}
	refusal := errors.New("drain: there is no service \"web\"")
	status, _, stderr, _ := runOrder(t, scriptedBackend{refuse: refusal}, "drain", "web", "192.0.2.11")
	if status != exitProblem || stderr != "haldir: drain: there is no service \"web\"\n" {
		t.Errorf("refused: status %d, %q", status, stderr)
	}
}

func TestDrainCommandWaits(t *testing.T) {
	began := time.Date(2030, 1, 2, 11, 59, 0, 0, time.UTC)
	going := api.Override{What: "drain", By: "alice", At: began, Until: began.Add(5 * time.Minute)}
	over, late := going, going
	over.Ended = began.Add(90 * time.Second)
	late.Ended = began.Add(5 * time.Minute)
	late.Left = 3
	failed := over
	failed.Left = 2
	expired := late
	expired.Left = 0
	sticky := realServer(0, 0, going)
	sticky.Persistent = 2
	elsewhere := realServer(0, 0, going)
	elsewhere.Master = false
	tests := map[string]struct {
		servers []api.Server
		status  int
		says    string
	}{
		"ends": {
			servers: []api.Server{realServer(0, 9, going), realServer(0, 1, going), realServer(0, 0, over)},
			status:  exitDone,
			says:    "web 192.0.2.11: removed after 1m30s; no connection was cut\n",
		},
		"deadline": {
			servers: []api.Server{realServer(0, 9, going), realServer(0, 0, late)},
			status:  exitProblem,
			says:    "web 192.0.2.11: removed after 5m; 3 connections cut\n",
		},
		"persistent clients at the deadline": {
			servers: []api.Server{sticky, realServer(0, 0, expired)},
			status:  exitDone,
			says:    "web 192.0.2.11: removed after 5m; no connection was cut; 2 persistent clients had to move\n",
		},
		"persistent clients that have finished": {
			servers: []api.Server{sticky, realServer(0, 0, over)},
			status:  exitDone,
			says:    "web 192.0.2.11: removed after 1m30s; no connection was cut\n",
		},
		"a failed check": {
			servers: []api.Server{realServer(0, 9, going), realServer(0, 0, failed)},
			status:  exitDone,
			says:    "web 192.0.2.11: removed after 1m30s; 2 connections cut\n",
		},
		"not the master": {
			servers: []api.Server{elsewhere},
			status:  exitDone,
			says: "web 192.0.2.11: gets no new clients; " +
				"this node does not hold the VIP, so there are none to wait for\n",
		},
		"undrained by one": {
			servers: []api.Server{realServer(0, 9, going), realServer(1, 9)},
			status:  exitProblem,
			says:    "haldir: another user ended the drain of web 192.0.2.11\n",
		},
	}
	for name, test := range tests {
		status, stdout, stderr, _ := runOrder(t, scriptedBackend{servers: test.servers}, "drain", "web", "192.0.2.11")
		if status != test.status || stdout+stderr != test.says {
			t.Errorf("%s: status %d, printed %q, want %d and %q", name, status, stdout+stderr, test.status, test.says)
		}
	}
}

func TestLostQuorumIsOnlyInTheJSON(t *testing.T) {
	last := realServer(0, 0, api.Override{What: api.OverrideDisable})
	last.WasNeeded = true
	backend := scriptedBackend{servers: []api.Server{last}}
	status, stdout, stderr, _ := runOrder(t, backend, "disable", "web", "192.0.2.11", "--json")
	if status != exitDone || stderr != "" || !strings.Contains(stdout, `"was_needed"`) {
		t.Errorf("status %d, printed %q and %q", status, stdout, stderr)
	}
}
