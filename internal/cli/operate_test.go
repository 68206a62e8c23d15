package cli_test

import (
	"context"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// operated answers the requests of an operator and records the last one.
type operated struct {
	still
	failover    api.FailoverResult
	maintenance api.MaintenanceResult
	err         error
	asked       *string
}

func (o operated) Failover(_ context.Context, r api.FailoverRequest) (api.FailoverResult, error) {
	*o.asked = fmt.Sprintf("%+v", r)
	return o.failover, o.err
}

func (o operated) Failback(context.Context) (api.FailoverResult, error) {
	*o.asked = "failback"
	return o.failover, o.err
}

func (o operated) Maintenance(_ context.Context, r api.MaintenanceRequest) (api.MaintenanceResult, error) {
	*o.asked = fmt.Sprintf("%+v", r)
	return o.maintenance, o.err
}

func TestOperatorCommands(t *testing.T) {
	handover := api.Handover{
		Router: "edge", Node: "lvs2", AwaitsFailback: true, To: "192.0.2.2", Priority: 100,
		Age: api.Of(42 * time.Millisecond), Took: api.Of(710 * time.Millisecond),
	}
	stays := api.Handover{Router: "edge", Problem: "no other node took over within 4s: this node stays master"}
	worse := []api.Handover{{Router: "edge", Problem: "lvs2 cannot take it now", NeedsForce: true}}
	for _, test := range []struct {
		name           string
		args           string
		backend        operated
		want           int
		stdout, stderr string
		asked          string
	}{
		{"handed over", "failover",
			operated{failover: api.FailoverResult{Done: true, Handovers: []api.Handover{handover}}}, exitDone,
			"edge: handed over to lvs2 in 710ms; it stays there until haldir failback\n", "",
			"{Routers:[] Shutdown:false Force:false}"},
		{"shutdown", "failover --shutdown", operated{failover: api.FailoverResult{
			Done: true, Handovers: []api.Handover{{Router: "edge", To: "192.0.2.2"}},
		}}, exitDone,
			"edge: handed over to 192.0.2.2 in 0s\n", "", "{Routers:[] Shutdown:true Force:false}"},
		{"not handed over", "failover edge",
			operated{failover: api.FailoverResult{Handovers: []api.Handover{stays}}}, exitProblem,
			"edge: no other node took over within 4s: this node stays master\n", "haldir: the handover failed\n",
			"{Routers:[edge] Shutdown:false Force:false}"},
		{"refused", "failover", operated{failover: api.FailoverResult{Refused: "nothing to hand over"}}, exitProblem,
			"", "haldir: nothing to hand over\n", "{Routers:[] Shutdown:false Force:false}"},
		{"to a worse node", "failover", operated{failover: api.FailoverResult{Handovers: worse}}, exitProblem,
			"edge: lvs2 cannot", "haldir: refused, because clients would be worse off (--force",
			"{Routers:[] Shutdown:false Force:false}"},
		{"to a worse node by force", "failover --force", operated{failover: api.FailoverResult{Done: true}}, exitDone,
			"", "", "{Routers:[] Shutdown:false Force:true}"},
		{"brought back", "failback", operated{failover: api.FailoverResult{
			Done: true, Handovers: []api.Handover{{Router: "edge", Taken: true, Took: api.Of(400 * time.Millisecond)}},
		}}, exitDone,
			"edge: taken back in 400ms\n", "", "failback"},
		{"back to a worse node", "failback", operated{failover: api.FailoverResult{Handovers: worse}}, exitProblem,
			"edge: lvs2 cannot", "haldir: refused, because clients would be worse off (haldir failover --force on",
			"failback"},
		{"no such router", "failover inner", operated{err: fmt.Errorf("%w: no inner", api.ErrInvalid)}, exitUsage,
			"", "haldir: invalid request: no inner\n", "{Routers:[inner] Shutdown:false Force:false}"},
		{"on", "maintenance on --reason disk",
			operated{maintenance: api.MaintenanceResult{Done: true, Handovers: []api.Handover{handover}}}, exitDone,
			"haldir failback\nin maintenance: this node will not become master until haldir maintenance off\n", "",
			"{On:true Reason:disk Force:false For:0 Node:}"},
		{"on for a time", "maintenance on --for 2h", operated{maintenance: api.MaintenanceResult{Done: true}}, exitDone,
			"in maintenance", "", "{On:true Reason: Force:false For:7.2e+06 Node:}"},
		{"another node", "maintenance on lvs2", operated{maintenance: api.MaintenanceResult{Done: true}}, exitDone,
			"in maintenance: lvs2 will not", "", "{On:true Reason: Force:false For:0 Node:lvs2}"},
		{"another node for a time", "maintenance on lvs2 --for 2h", operated{maintenance: api.MaintenanceResult{
			Done: true, Maintenance: &api.Maintenance{Until: time.Date(2026, 1, 2, 3, 4, 5, 0, time.Local)},
		}}, exitDone,
			"lvs2 will not become master until 03:04 on 2 January, or haldir maintenance off lvs2\n", "",
			"{On:true Reason: Force:false For:7.2e+06 Node:lvs2}"},
		{"another node that is away", "maintenance off lvs2",
			operated{maintenance: api.MaintenanceResult{Later: "it is silent"}}, exitProblem,
			"", "haldir: lvs2 will follow when it can be reached: it is silent; haldir maintenance on lvs2 replaces this request\n",
			"{On:false Reason: Force:false For:0 Node:lvs2}"},
		{"another node refuses", "maintenance on lvs2",
			operated{maintenance: api.MaintenanceResult{Refused: "this node is still needed"}}, exitProblem,
			"", "haldir: lvs2 refuses: it is still needed\n", "{On:true Reason: Force:false For:0 Node:lvs2}"},
		{"still needed", "maintenance on", operated{maintenance: api.MaintenanceResult{
			Refused: "this node is still needed", Handovers: []api.Handover{stays},
		}}, exitProblem,
			"edge: no other",
			"haldir: not in maintenance: this node is still needed (--force ignores that, and stops the service)\n",
			"{On:true Reason: Force:false For:0 Node:}"},
		{"on, with a worse node", "maintenance on",
			operated{maintenance: api.MaintenanceResult{Refused: "no", Handovers: worse}}, exitProblem,
			"edge: lvs2 cannot", "haldir: not in maintenance: no (--force ignores that, and clients",
			"{On:true Reason: Force:false For:0 Node:}"},
		{"off, on a worse node", "maintenance off",
			operated{maintenance: api.MaintenanceResult{Refused: "no", Handovers: worse}}, exitProblem,
			"edge: lvs2 cannot", "haldir: still in maintenance: no (--force ignores that)\n",
			"{On:false Reason: Force:false For:0 Node:}"},
		{"off by force", "maintenance off --force", operated{maintenance: api.MaintenanceResult{Done: true}}, exitDone,
			"maintenance ended", "", "{On:false Reason: Force:true For:0 Node:}"},
		{"by force", "maintenance on --force", operated{maintenance: api.MaintenanceResult{Done: true}}, exitDone,
			"in maintenance", "", "{On:true Reason: Force:true For:0 Node:}"},
		{"off", "maintenance off", operated{maintenance: api.MaintenanceResult{Done: true}}, exitDone,
			"maintenance ended: this node takes part in elections again\n", "",
			"{On:false Reason: Force:false For:0 Node:}"},
		{"off, without one", "maintenance off",
			operated{maintenance: api.MaintenanceResult{Done: true, WasOff: true}}, exitDone,
			"this node was not in maintenance\n", "", "{On:false Reason: Force:false For:0 Node:}"},
		{"off, not followed", "maintenance off", operated{}, exitProblem,
			"", "haldir: maintenance was switched, but", "{On:false Reason: Force:false For:0 Node:}"},
	} {
		t.Run(test.name, func(t *testing.T) {
			var asked string
			test.backend.asked = &asked
			dir := serveBackend(t, test.backend)
			args := append(strings.Fields(test.args), "--run-dir", dir)
			got, stdout, stderr := haldir(args...)
			stdoutFits := strings.Contains(stdout, test.stdout) && (test.stdout == "") == (stdout == "")
			if got != test.want || !stdoutFits || !strings.HasPrefix(stderr, test.stderr) {
				t.Errorf("exit status %d, %q, %q; want %d, %q, %q", got, stdout, stderr, test.want, test.stdout, test.stderr)
			}
			if asked != test.asked {
				t.Errorf("asked %s, want %s", asked, test.asked)
			}
			if test.want == exitUsage {
				return
			}
			got, stdout, stderr = haldir(append(args, "--json")...)
			if got != test.want || !strings.HasPrefix(stdout, "{\n") || stderr != "" {
				t.Errorf("as JSON: exit status %d, want %d; %q; %q", got, test.want, stdout, stderr)
			}
		})
	}
}
