package cli_test

import (
	"context"
	"fmt"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// operatorBackend answers the requests of an operator and records the last one.
type operatorBackend struct {
	fixedBackend
	failover    api.FailoverResult
	maintenance api.MaintenanceResult
	err         error
	asked       *string
}

func (o operatorBackend) Failover(_ context.Context, r api.FailoverRequest) (api.FailoverResult, error) {
	*o.asked = withLinger(r, r.Linger)
	return o.failover, o.err
}

func (o operatorBackend) Failback(_ context.Context, r api.FailbackRequest) (api.FailoverResult, error) {
	*o.asked = "failback" + lingerText(r.Linger)
	return o.failover, o.err
}

func (o operatorBackend) Maintenance(_ context.Context, r api.MaintenanceRequest) (api.MaintenanceResult, error) {
	*o.asked = withLinger(r, r.Linger)
	return o.maintenance, o.err
}

// withLinger formats a request, with the value of its linger instead of the pointer.
func withLinger(request any, linger *api.Milliseconds) string {
	pointer := regexp.MustCompile(` Linger:[^ }]+`)
	return pointer.ReplaceAllString(fmt.Sprintf("%+v", request), "") + lingerText(linger)
}

func lingerText(linger *api.Milliseconds) string {
	if linger == nil {
		return ""
	}
	return " linger " + linger.Duration().String()
}

func TestOperatorCommands(t *testing.T) {
	handover := api.Handover{
		Router:         "edge",
		Node:           "lvs2",
		AwaitsFailback: true,
		To:             "192.0.2.2",
		Priority:       100,
		Age:            api.MillisecondsOf(42 * time.Millisecond),
		Took:           api.MillisecondsOf(710 * time.Millisecond),
	}
	stays := api.Handover{Router: "edge", Problem: "no other node took over within 4s: this node stays master"}
	worse := []api.Handover{{Router: "edge", Problem: "lvs2 cannot take over", NeedsForce: true}}
	tests := []struct {
		name           string
		args           string
		backend        operatorBackend
		want           int
		stdout, stderr string
		asked          string
	}{
		{
			name:    "handed over",
			args:    "failover",
			backend: operatorBackend{failover: api.FailoverResult{Done: true, Handovers: []api.Handover{handover}}},
			want:    exitDone,
			stdout:  "edge: handed over to lvs2 in 710ms; it stays there until you run haldir failback\n",
			asked:   "{Routers:[] Shutdown:false Here:false Force:false}",
		},
		{
			name: "shutdown",
			args: "failover --shutdown",
			backend: operatorBackend{failover: api.FailoverResult{
				Done:      true,
				Handovers: []api.Handover{{Router: "edge", To: "192.0.2.2"}},
			}},
			want:   exitDone,
			stdout: "edge: handed over to 192.0.2.2 in 0s\n",
			asked:  "{Routers:[] Shutdown:true Here:false Force:false}",
		},
		{
			name:    "not handed over",
			args:    "failover edge",
			backend: operatorBackend{failover: api.FailoverResult{Handovers: []api.Handover{stays}}},
			want:    exitProblem,
			stderr:  "haldir: edge was not handed over: no other node took over within 4s: this node stays master\n",
			asked:   "{Routers:[edge] Shutdown:false Here:false Force:false}",
		},
		{
			name:    "partly handed over",
			args:    "failover edge",
			backend: operatorBackend{failover: api.FailoverResult{Handovers: []api.Handover{stays, handover}}},
			want:    exitProblem,
			stdout:  "edge: no other node took over within 4s: this node stays master\n",
			stderr:  "haldir: not handed over\n",
			asked:   "{Routers:[edge] Shutdown:false Here:false Force:false}",
		},
		{
			name:    "refused",
			args:    "failover",
			backend: operatorBackend{failover: api.FailoverResult{Refused: "nothing to hand over"}},
			want:    exitProblem,
			stderr:  "haldir: nothing to hand over\n",
			asked:   "{Routers:[] Shutdown:false Here:false Force:false}",
		},
		{
			name:    "to a worse node",
			args:    "failover",
			backend: operatorBackend{failover: api.FailoverResult{Handovers: worse}},
			want:    exitProblem,
			stdout:  "edge: lvs2 cannot",
			stderr:  "haldir: refused because clients would be worse off (to go ahead anyway, use --force)",
			asked:   "{Routers:[] Shutdown:false Here:false Force:false}",
		},
		{
			name:    "to a worse node by force",
			args:    "failover --force",
			backend: operatorBackend{failover: api.FailoverResult{Done: true}},
			want:    exitDone,
			asked:   "{Routers:[] Shutdown:false Here:false Force:true}",
		},
		{
			name: "brought back",
			args: "failback",
			backend: operatorBackend{failover: api.FailoverResult{
				Done:      true,
				Handovers: []api.Handover{{Router: "edge", Taken: true, Took: api.MillisecondsOf(400 * time.Millisecond)}},
			}},
			want:   exitDone,
			stdout: "edge: taken back in 400ms\n",
			asked:  "failback",
		},
		{
			name:    "back to a worse node",
			args:    "failback",
			backend: operatorBackend{failover: api.FailoverResult{Handovers: worse}},
			want:    exitProblem,
			stdout:  "edge: lvs2 cannot",
			stderr: "haldir: refused because clients would be worse off " +
				"(to go ahead anyway, use haldir failover --force on",
			asked: "failback",
		},
		{
			name:    "no such router",
			args:    "failover inner",
			backend: operatorBackend{err: fmt.Errorf("%w: no inner", api.ErrInvalid)},
			want:    exitUsage,
			stderr:  "haldir: invalid request: no inner\n",
			asked:   "{Routers:[inner] Shutdown:false Here:false Force:false}",
		},
		{
			name: "on",
			args: "maintenance on --reason disk",
			backend: operatorBackend{maintenance: api.MaintenanceResult{
				Done:      true,
				Handovers: []api.Handover{handover},
			}},
			want:   exitDone,
			stdout: "haldir failback\nin maintenance: this node will not become master until haldir maintenance off\n",
			asked:  "{On:true Reason:disk Force:false For:0 Node:}",
		},
		{
			name:    "on for a time",
			args:    "maintenance on --for 2h",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true}},
			want:    exitDone,
			stdout:  "in maintenance",
			asked:   "{On:true Reason: Force:false For:7.2e+06 Node:}",
		},
		{
			name:    "another node",
			args:    "maintenance on lvs2",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true}},
			want:    exitDone,
			stdout:  "in maintenance: lvs2 will not",
			asked:   "{On:true Reason: Force:false For:0 Node:lvs2}",
		},
		{
			name: "another node for a time",
			args: "maintenance on lvs2 --for 2h",
			backend: operatorBackend{maintenance: api.MaintenanceResult{
				Done:        true,
				Maintenance: &api.Maintenance{Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)},
			}},
			want:   exitDone,
			stdout: "lvs2 will not become master until 03:04 on 2 January, or haldir maintenance off lvs2\n",
			asked:  "{On:true Reason: Force:false For:7.2e+06 Node:lvs2}",
		},
		{
			name:    "another node that is away",
			args:    "maintenance off lvs2",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Later: "it is silent"}},
			want:    exitProblem,
			stderr: "haldir: lvs2 will pick up the request when it can be reached: it is silent; " +
				"to replace the request, run haldir maintenance on lvs2\n",
			asked: "{On:false Reason: Force:false For:0 Node:lvs2}",
		},
		{
			name:    "another node refuses",
			args:    "maintenance on lvs2",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Refused: "this node is still needed"}},
			want:    exitProblem,
			stderr:  "haldir: lvs2 refuses, and says: this node is still needed\n",
			asked:   "{On:true Reason: Force:false For:0 Node:lvs2}",
		},
		{
			name: "still needed",
			args: "maintenance on",
			backend: operatorBackend{maintenance: api.MaintenanceResult{
				Refused:   "this node is still needed",
				Handovers: []api.Handover{stays},
			}},
			want:   exitProblem,
			stdout: "edge: no other",
			stderr: "haldir: not in maintenance: this node is still needed " +
				"(--force overrides this, but takes the service down)\n",
			asked: "{On:true Reason: Force:false For:0 Node:}",
		},
		{
			name:    "on, with a worse node",
			args:    "maintenance on",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Refused: "no", Handovers: worse}},
			want:    exitProblem,
			stdout:  "edge: lvs2 cannot",
			stderr:  "haldir: not in maintenance: no (--force overrides this, but clients",
			asked:   "{On:true Reason: Force:false For:0 Node:}",
		},
		{
			name:    "off, on a worse node",
			args:    "maintenance off",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Refused: "no", Handovers: worse}},
			want:    exitProblem,
			stdout:  "edge: lvs2 cannot",
			stderr:  "haldir: still in maintenance: no (to end it anyway, use --force)\n",
			asked:   "{On:false Reason: Force:false For:0 Node:}",
		},
		{
			name:    "off by force",
			args:    "maintenance off --force",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true}},
			want:    exitDone,
			stdout:  "maintenance ended",
			asked:   "{On:false Reason: Force:true For:0 Node:}",
		},
		{
			name:    "by force",
			args:    "maintenance on --force",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true}},
			want:    exitDone,
			stdout:  "in maintenance",
			asked:   "{On:true Reason: Force:true For:0 Node:}",
		},
		{
			name:    "off",
			args:    "maintenance off",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true}},
			want:    exitDone,
			stdout:  "maintenance ended: this node is back in the election\n",
			asked:   "{On:false Reason: Force:false For:0 Node:}",
		},
		{
			name:    "off, without one",
			args:    "maintenance off",
			backend: operatorBackend{maintenance: api.MaintenanceResult{Done: true, WasOff: true}},
			want:    exitDone,
			stdout:  "this node was not in maintenance\n",
			asked:   "{On:false Reason: Force:false For:0 Node:}",
		},
		{
			name:    "off, not followed",
			args:    "maintenance off",
			backend: operatorBackend{},
			want:    exitProblem,
			stderr:  "haldir: the request was accepted, but",
			asked:   "{On:false Reason: Force:false For:0 Node:}",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			var asked string
			test.backend.asked = &asked
			dir := serveBackend(t, test.backend)
			args := append(strings.Fields(test.args), "--run-dir", dir)
			got, stdout, stderr := haldir(args...)
			if got != test.want {
				t.Errorf("exit status %d, want %d", got, test.want)
			}
			if !strings.Contains(stdout, test.stdout) {
				t.Errorf("stdout %q, want %q in it", stdout, test.stdout)
			}
			if test.stdout == "" && stdout != "" {
				t.Errorf("stdout %q, want none", stdout)
			}
			if !strings.HasPrefix(stderr, test.stderr) {
				t.Errorf("stderr %q, want it to begin with %q", stderr, test.stderr)
			}
			if asked != test.asked {
				t.Errorf("asked %s, want %s", asked, test.asked)
			}
			if test.want == exitUsage {
				return
			}
			got, stdout, stderr = haldir(append(args, "--json")...)
			isJSON := strings.HasPrefix(stdout, "{\n")
			if got != test.want || !isJSON || stderr != "" {
				t.Errorf("as JSON: exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
		})
	}
}
