package lab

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

	"github.com/haldir-lb/haldir/internal/drill/report"
)

// well waits until every director reports a healthy pair.
func (p *pair) well() {
	p.t.Helper()
	p.must(p.AwaitWell(bound(p.t, patience)))
}

// drill runs haldir drill on d1 and returns its output. It restarts haldir whenever it exits, like a
// service manager.
func (p *pair) drill(args ...string) (output string) {
	p.t.Helper()
	done := make(chan string, 1)
	command := []string{"drill", "--run-dir", p.d1.RunDir(), "--state-dir", p.d1.StateDir(), "--yes", "--for", "2s"}
	args = append(command, args...)
	ctx := bound(p.t, patience)
	go func() {
		out, _ := p.d1.Haldir(ctx, args...)
		done <- out
	}()
	for {
		select {
		case output = <-done:
			return output
		case <-p.d1.Ended():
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

// TestFaultIsUndoneAfterItsProcessesDie kills the processes of a drill while it keeps an interface down,
// long before its end.
func TestFaultIsUndoneAfterItsProcessesDie(t *testing.T) {
	p := newPair(t, DefaultSpec(ForwardNone))
	tests := []struct {
		name   string
		killed []string // an argument of each process
	}{
		{"the command", []string{"--yes"}},
		{"the guard", []string{"internal-guard"}},
		{"both", []string{"--yes", "internal-guard"}},
	}
	for _, test := range tests {
		p.readyForDrill()
		ended := make(chan struct{})
		ctx := bound(t, patience)
		go func() {
			defer close(ended)
			output, err := p.d1.Haldir(ctx, "drill", "interface", "--yes", "--no-probe", "--for", "10m",
				"--run-dir", p.d1.RunDir(), "--state-dir", p.d1.StateDir())
			t.Logf("%s: the drill ended with %v:\n%s", test.name, err, output)
		}()
		carrier := func(want bool) {
			t.Helper()
			what := fmt.Sprintf("%s: the interface of d1 to be up: %v", test.name, want)
			p.must(Await(ctx, what, func(context.Context) error {
				if up, err := p.d1.Carrier(); up != want || err != nil {
					return fmt.Errorf("up: %v, %v", up, err)
				}
				return nil
			}))
		}
		var pids []int
		for _, part := range test.killed {
			p.must(Await(ctx, "a process of the drill with "+part, func(context.Context) error {
				pid := drilling(p.d1.RunDir(), part)
				if pid == 0 {
					return errors.New("there is none")
				}
				pids = append(pids, pid)
				return nil
			}))
		}
		carrier(false)
		// Stopped first, neither process can undo the fault when it sees the other one die.
		for _, signal := range []syscall.Signal{syscall.SIGSTOP, syscall.SIGKILL} {
			for _, pid := range pids {
				p.must(syscall.Kill(pid, signal))
			}
		}
		if len(test.killed) == 2 {
			p.must(Await(ctx, "a problem with the remedy", func(ctx context.Context) error {
				status, err := p.d1.Status(ctx)
				text := strings.Join(status.Problems, "\n")
				if err == nil && !strings.Contains(text, "haldir drill restore") {
					err = errors.New(text)
				}
				return err
			}))
			_, err := p.d1.Haldir(ctx, "drill", "restore", "--run-dir", p.d1.RunDir())
			p.must(err)
		}
		carrier(true)
		<-ended
	}
	p.well()
	p.state(p.d1, "master")
}

// readyForDrill waits until d1 is master of a healthy pair, and no process of an earlier drill is left.
func (p *pair) readyForDrill() {
	p.t.Helper()
	p.must(Await(bound(p.t, patience), "the end of the previous drill", func(context.Context) error {
		if pid := drilling(p.d1.RunDir(), "internal-guard"); pid != 0 {
			return fmt.Errorf("its guard %d runs", pid)
		}
		return nil
	}))
	p.state(p.d1, "master")
	p.state(p.d2, "backup")
	p.holds(p.d1)
	p.well()
}

// drilling returns the ID of a process that belongs to a drill of the node with runDir and has the
// argument part. It returns 0 if there is none.
func drilling(runDir, part string) int {
	all, _ := filepath.Glob("/proc/[0-9]*/cmdline")
	for _, path := range all {
		line, _ := os.ReadFile(path)
		args := strings.Split(string(line), "\x00")
		ofThisDrill := slices.Contains(args, "drill") && slices.Contains(args, runDir)
		if ofThisDrill && slices.Contains(args, part) {
			folder := filepath.Dir(path)
			pid, _ := strconv.Atoi(filepath.Base(folder))
			return pid
		}
	}
	return 0
}

func TestADrillIsMeasuredFromTheClientsSide(t *testing.T) {
	p := newPair(t, patient(DefaultSpec(ForwardNone)))
	for _, fault := range []string{"failover", "interface"} {
		p.well()
		p.awaitSteady()
		p.measured(fault)
	}
}

// measured runs a drill with a probe on the client, and checks its report.
func (p *pair) measured(fault string) {
	p.t.Helper()
	key := filepath.Join(p.d1.StateDir(), "drill.key")
	probed := make(chan string, 1)
	ctx := bound(p.t, patience)
	var probeErr error
	go func() {
		err := Await(ctx, "the key of the drill", func(context.Context) error {
			_, err := os.Stat(key)
			return err
		})
		out, failed := p.Node(Client).Haldir(ctx, "drill", "probe", p.d1.Address.String(), "--key-file", key)
		probeErr = failed
		probed <- fmt.Sprint(out, err, failed)
	}()
	service := fmt.Sprintf("%s:%d", p.Spec.VIP(), servicePort)
	drillOutput := p.drill(fault, "--ask", service)
	probeOutput := <-probed
	p.t.Log(drillOutput, probeOutput)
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
	probePassed := probeErr == nil
	drillPassed := r.Result == report.Passed
	if probePassed != drillPassed {
		p.t.Errorf("%s: the result is %q, but the probe ends with %v", fault, r.Result, probeErr)
	}
	if r.Result == report.Failed { // on a busy machine the outage may be too long
		_, err := p.d1.Haldir(ctx, "drill", "accept", "--state-dir", p.d1.StateDir())
		p.must(err)
	}
}
