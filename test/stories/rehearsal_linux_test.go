package stories

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/lab"
)

// awaitHealthy waits until every director reports a healthy pair.
func (p *pair) awaitHealthy() {
	p.t.Helper()
	p.mustFinish(p.AwaitWell)
}

// drill runs haldir drill on d1 and returns its output. It restarts haldir whenever it exits, like a
// service manager.
func (p *pair) drill(args ...string) (output string) {
	p.t.Helper()
	done := make(chan string, 1)
	command := []string{"drill", "--run-dir", p.d1.RunDir(), "--state-dir", p.d1.StateDir(), "--yes", "--for", "2s"}
	args = append(command, args...)
	ctx := timeoutContext(p.t, patience)
	go func() {
		out, _ := p.d1.Haldir(ctx, args...)
		done <- out
	}()
	for {
		select {
		case output = <-done:
			return output
		case <-p.d1.Director.Ended:
			p.must(p.d1.StartDirector())
		}
	}
}

// drillUnmeasured runs a drill without a probe.
func (p *pair) drillUnmeasured(fault string) {
	p.t.Helper()
	output := p.drill(fault, "--no-probe")
	if !strings.Contains(output, "Not measured: No probe took part.") {
		p.t.Errorf("output of the drill %s: %q", fault, output)
	}
}

// drillProcess is one of the two processes of a drill.
type drillProcess struct {
	name           string
	uniqueArgument string // only this process has it in its command line
}

var (
	drillCommand = drillProcess{name: "command", uniqueArgument: "--yes"}
	drillGuard   = drillProcess{name: "guard", uniqueArgument: "internal-guard"}
)

// TestFaultIsUndoneAfterItsProcessesDie kills the processes of a drill while it keeps an interface down,
// long before its end.
func TestFaultIsUndoneAfterItsProcessesDie(t *testing.T) {
	p := newPair(t, lab.DefaultSpec(lab.ForwardNone))
	tests := []struct {
		name         string
		killed       []drillProcess
		needsRestore bool // no process is left to undo the fault
	}{
		{name: "the command", killed: []drillProcess{drillCommand}},
		{name: "the guard", killed: []drillProcess{drillGuard}},
		{name: "both", killed: []drillProcess{drillCommand, drillGuard}, needsRestore: true},
	}
	for _, test := range tests {
		t.Logf("killing %s", test.name)
		p.awaitReadyForDrill()
		ended := make(chan struct{})
		ctx := timeoutContext(t, patience)
		go func() {
			defer close(ended)
			output, err := p.d1.Haldir(ctx, "drill", "interface", "--yes", "--no-probe", "--for", "10m",
				"--run-dir", p.d1.RunDir(), "--state-dir", p.d1.StateDir())
			t.Logf("%s: the drill ended with %v:\n%s", test.name, err, output)
		}()
		var pids []int
		for _, process := range test.killed {
			pid := p.awaitDrillProcess(ctx, process)
			pids = append(pids, pid)
		}
		p.awaitCarrier(ctx, withoutCarrier)
		// Stopped first, neither process can undo the fault when it sees the other one die.
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			for _, pid := range pids {
				p.must(syscall.Kill(pid, signal))
			}
		}
		if test.needsRestore {
			p.restoreAsAdvised(ctx)
		}
		p.awaitCarrier(ctx, withCarrier)
		<-ended
	}
	p.awaitHealthy()
	p.awaitState(p.d1, "master")
}

// The states that awaitCarrier can wait for.
const (
	withCarrier    = true
	withoutCarrier = false
)

// awaitCarrier waits until the interface of d1 has a carrier, or until it has none.
func (p *pair) awaitCarrier(ctx context.Context, want bool) {
	p.t.Helper()
	mustAwait(ctx, p.t, "the carrier of d1 to change", func(context.Context) error {
		got, err := hasCarrier(p.d1)
		if err != nil {
			return err
		}
		if got != want {
			return fmt.Errorf("carrier = %v, want %v", got, want)
		}
		return nil
	})
}

// awaitDrillProcess waits until a process of a drill runs on d1, and returns its ID.
func (p *pair) awaitDrillProcess(ctx context.Context, process drillProcess) (pid int) {
	p.t.Helper()
	mustAwait(ctx, p.t, "the drill's "+process.name, func(context.Context) error {
		pid = process.pidOn(p.d1)
		if pid == 0 {
			return errors.New("it does not run")
		}
		return nil
	})
	return pid
}

// restoreAsAdvised waits until the status of d1 names haldir drill restore as a remedy, and runs that command.
func (p *pair) restoreAsAdvised(ctx context.Context) {
	p.t.Helper()
	mustAwait(ctx, p.t, "a problem with the remedy", func(ctx context.Context) error {
		status, err := p.d1.Status(ctx)
		if err != nil {
			return err
		}
		problems := strings.Join(status.Problems, "\n")
		if !strings.Contains(problems, "haldir drill restore") {
			return errors.New(problems)
		}
		return nil
	})
	_, err := runCommand(ctx, p.d1, "drill", "restore")
	p.must(err)
}

// awaitReadyForDrill waits until d1 is master of a healthy pair, and no process of an earlier drill is left.
func (p *pair) awaitReadyForDrill() {
	p.t.Helper()
	p.await("the end of the previous drill", func(context.Context) error {
		if pid := drillGuard.pidOn(p.d1); pid != 0 {
			return fmt.Errorf("its guard %d runs", pid)
		}
		return nil
	})
	p.awaitState(p.d1, "master")
	p.awaitState(p.d2, "backup")
	p.awaitHolders(p.d1)
	p.awaitHealthy()
}

// pidOn returns the ID of the process on a node, or 0 if it does not run.
func (d drillProcess) pidOn(n *lab.Node) int {
	all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range all {
		line, _ := os.ReadFile(path)
		args := strings.Split(string(line), "\x00")
		ofThisDrill := slices.Contains(args, "drill") && slices.Contains(args, n.RunDir())
		if ofThisDrill && slices.Contains(args, d.uniqueArgument) {
			folder := filepath.Dir(path)
			pid, _ := strconv.Atoi(filepath.Base(folder))
			return pid
		}
	}
	return 0
}

func TestADrillIsMeasuredFromTheClientsSide(t *testing.T) {
	p := newPair(t, forSlowMachine(lab.DefaultSpec(lab.ForwardNone)))
	for _, fault := range []string{"failover", "interface"} {
		p.awaitHealthy()
		p.awaitSteady()
		p.drillMeasured(fault)
	}
}

// The router ignores announcements.
func TestDrillOfACrashFailsIfClientsDoNotFollowTheAddress(t *testing.T) {
	tests := map[string]struct{ forwards, preemptDelay string }{
		"the node could pass packets on to the new master": {forwards: "1", preemptDelay: "0s"},
		"only the drill takes the address back in time":    {forwards: "0", preemptDelay: "1h"},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			spec := forSlowMachine(lab.DefaultSpec(lab.ForwardNone))
			spec.Lab.Extra = fmt.Sprintf("preempt_delay = %q\n", test.preemptDelay)
			p := newPair(t, spec)
			p.awaitHealthy()
			p.mustRun(p.d1, "sysctl", "net.ipv4.ip_forward="+test.forwards, "net.ipv4.conf.all.send_redirects=0",
				"net.ipv4.conf."+lab.Interface+".send_redirects=0")
			p.mustRun(p.Node(lab.Router), "ip", "neighbour", "replace", p.Spec.VIP().String(),
				"lladdr", p.d1.MAC.String(), "dev", lab.Interface)

			const lasts = 5 * time.Second
			r := p.drillMeasured("node", "--for", lasts.String(), "--rate", "20")
			if outage := r.Clients.Outage().Duration(); r.Result != report.Failed || outage < lasts-time.Second {
				t.Errorf("the result is %q after an outage of %v: %s", r.Result, outage, r.Reason)
			}
			if routes := p.mustRun(p.d1, "ip", "route", "show", "type", "blackhole"); routes != "" {
				t.Errorf("after the drill, d1 has the routes %s", routes)
			}
		})
	}
}

// probeResult is the result of haldir drill probe.
type probeResult struct {
	output string
	err    error
}

// runProbe waits for the key of a drill on d1, and then runs the probe on the client.
func (p *pair) runProbe(ctx context.Context) probeResult {
	key := filepath.Join(p.d1.StateDir(), "drill.key")
	err := lab.Await(ctx, "the key of the drill", func(context.Context) error {
		_, err := os.Stat(key)
		return err
	})
	if err != nil {
		return probeResult{err: err}
	}
	client := p.Node(lab.Client)
	output, err := client.Haldir(ctx, "drill", "probe", p.d1.Address.String(), "--key-file", key)
	return probeResult{output: output, err: err}
}

// drillMeasured runs a drill with a probe on the client, and checks and returns its report.
func (p *pair) drillMeasured(fault string, flags ...string) report.Report {
	p.t.Helper()
	ctx := timeoutContext(p.t, patience)
	probed := make(chan probeResult, 1)
	go func() { probed <- p.runProbe(ctx) }()
	service := fmt.Sprintf("%s:%d", p.Spec.VIP(), lab.ServicePort)
	drillOutput := p.drill(append([]string{fault, "--ask", service}, flags...)...)
	probe := <-probed
	p.t.Log(drillOutput, probe.output, probe.err)
	text, err := p.d1.Haldir(ctx, "drill", "report", "--json", "--state-dir", p.d1.StateDir())
	p.must(err)
	var r report.Report
	p.must(json.Unmarshal([]byte(text), &r))
	d2TakesOver := func(m report.Moment) bool { return m.Node == "d2" && m.To == "master" }
	causedAndUndone := !r.Fault.At.IsZero() && !r.Fault.Restored.IsZero()
	hasRequests := r.Clients != nil && r.Clients.Sent() != 0
	switch {
	case r.Fault.Name != fault || !causedAndUndone:
		p.t.Fatalf("%s: the latest report describes %+v", fault, r.Fault)
	case r.Interrupted != "" || !hasRequests:
		p.t.Errorf("%s: not measured: %s", fault, r.Reason)
	case len(r.After) != 1 || !r.After[0].Well:
		p.t.Errorf("%s: afterwards the pair is %+v", fault, r.After)
	case fault == "failover" && !slices.ContainsFunc(r.Timeline, d2TakesOver):
		p.t.Errorf("%s: the report does not mention that d2 was master", fault)
	}
	probePassed := probe.err == nil
	drillPassed := r.Result == report.Passed
	if probePassed != drillPassed {
		p.t.Errorf("%s: the result is %q, but the probe ends with %v", fault, r.Result, probe.err)
	}
	if r.Result == report.Failed { // on a busy machine the outage may be too long
		_, err := p.d1.Haldir(ctx, "drill", "accept", "--state-dir", p.d1.StateDir())
		p.must(err)
	}
	return r
}
