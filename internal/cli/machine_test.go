package cli_test

import (
	"context"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

// machineBackend has one machine. It returns its readings one after another, and repeats the last.
type machineBackend struct {
	fixedBackend
	machine  api.Machine
	readings []api.Members
	calls    []string
}

func (b *machineBackend) Machine(_ context.Context, order api.MachineOrder) (api.Machine, error) {
	if !slices.Contains(order.Addresses, "192.0.2.11") && order.Addresses[0] != "rs1" {
		return api.Machine{}, api.Invalid("no service has it")
	}
	b.calls = append(b.calls, fmt.Sprint(order.Action, order.Addresses, order.Force))
	return b.machine, nil
}

func (b *machineBackend) Order(_ context.Context, order api.Order) (api.Server, error) {
	b.calls = append(b.calls, order.Action+" in "+order.Service)
	return b.machine.Servers[0], nil
}

func (b *machineBackend) Members(context.Context, api.MembersRequest) (api.Members, error) {
	next := b.readings[0]
	if len(b.readings) > 1 {
		b.calls = append(b.calls, "read")
		b.readings = b.readings[1:]
	}
	return next, nil
}

// machineCase is a command line, the answers of the daemon, and the expected result.
type machineCase struct {
	line        string
	backend     machineBackend
	status      int
	calls, says string
}

func (c machineCase) run(t *testing.T) {
	status, stdout, stderr := haldir(append(strings.Fields(c.line), "--run-dir", serveBackend(t, &c.backend))...)
	calls := strings.Join(c.backend.calls, ", ")
	if status != c.status || calls != c.calls || !strings.Contains(stdout+stderr, c.says) {
		t.Errorf("status %d after %q: %s%s\nwant %d after %q: %s", status, calls, stdout, stderr, c.status, c.calls, c.says)
	}
}

func TestCommandsForAMachine(t *testing.T) {
	cut := realServer(0, 0, api.Override{What: api.OverrideDrain, Ended: time.Now(), Left: 2})
	cut.WasNeeded = true
	drained := machineBackend{machine: api.Machine{Servers: []api.Server{cut}}}
	refusing := machineBackend{machine: api.Machine{Refused: []string{"web"}}}
	oddName := drained
	oddName.status.Services = []api.ServiceStatus{{Name: "192.0.2.100"}}
	named := drained
	named.status.Services = []api.ServiceStatus{{Name: "web", Real: []api.RealStatus{{Name: "rs1"}}}}
	for _, c := range []machineCase{
		{"drain rs1", named, exitDone, "drain[rs1] false", "2 connections cut"},
		{"drain rs2", named, exitUsage, "", `no real server or service is called "rs2"`},
		{"drain web rs1 more", named, exitUsage, "", `unexpected argument "more"`},
		{"drain web", named, exitUsage, "", `missing argument REAL: "web" is a service`},
		{"disable web rs1", named, exitDone, "disable in web", "web 192.0.2.11"},
		{"drain 192.0.2.11 ::2", drained, exitDone, "drain[192.0.2.11 ::2] false", "2 connections cut"},
		{"drain 192.0.2.11 --json", drained, exitDone, "drain[192.0.2.11] false", `"servers"`},
		{"drain 192.0.2.99", drained, exitUsage, "", "no service has it"},
		{"drain 192.0.2.11", refusing, exitProblem, "drain[192.0.2.11] false", "working real servers; nothing was"},
		{"disable 192.0.2.11 --json", refusing, exitProblem, "disable[192.0.2.11] false", `"refused"`},
		{"disable 192.0.2.11 --force", drained, exitDone, "disable[192.0.2.11] true", "warning: without 192.0.2.11"},
		{"disable web 192.0.2.11", drained, exitDone, "disable in web", "warning: without 192.0.2.11"},
		{"enable 192.0.2.100 192.0.2.11", oddName, exitDone, "enable in 192.0.2.100", "web 192.0.2.11"},
	} {
		t.Run(c.line, c.run)
	}
}

func TestUndrainWaits(t *testing.T) {
	reading := func(changes ...func(*api.Member)) api.Members {
		m := api.Member{Service: "web", Real: "192.0.2.11", Node: "lvs1", Master: true, Health: api.HealthUp}
		for _, change := range changes {
			change(&m)
		}
		return api.Members{Members: []api.Member{m}}
	}
	drained := func(m *api.Member) { m.TakenOut = []string{api.OverrideDrain} }
	disabled := func(m *api.Member) { m.TakenOut = []string{api.OverrideDisable} }
	passedBefore := func(m *api.Member) { m.Passed = new(api.MillisecondsOf(time.Hour)) }
	passesNow := func(m *api.Member) { m.Passed = new(api.Milliseconds) }
	fails := func(m *api.Member) { m.Result = "connection refused" }
	unchecked := func(m *api.Member) { m.Health = api.HealthUnchecked }
	loaded := func(m *api.Member) { m.Weight = new(uint32(1)) }
	lagging := func(m *api.Member) { m.NotUpOn = []string{"lvs2"} }
	testedNow := func(m *api.Member) { m.TestedAtVIP = new(api.Milliseconds) }
	testedBefore := func(m *api.Member) { m.TestedAtVIP = new(api.MillisecondsOf(time.Minute)) }
	backupBeside := func(problem string) api.Members {
		r := reading(drained, passesNow, func(m *api.Member) { m.Master = false })
		r.Others = []api.Partnership{{Node: "lvs2", Problem: problem}}
		return r
	}
	reads := func(readings ...api.Members) machineBackend {
		return machineBackend{machine: api.Machine{Servers: []api.Server{realServer(1, 0)}}, readings: readings}
	}
	const patient = "undrain 192.0.2.11 --wait"
	const brief = patient + " --timeout 1ms"
	const order = "undrain[192.0.2.11] false"
	for name, c := range map[string]machineCase{
		"for a new check and the kernel": {
			patient, reads(reading(drained, passedBefore), reading(drained, passesNow), reading(), reading(loaded)),
			exitDone, "read, read, " + order + ", read", "has passed its checks; lvs1 sends it clients",
		},
		"for the backup": {
			patient, reads(reading(drained, passesNow, lagging), reading(drained, passesNow), reading(loaded)),
			exitDone, "read, read, " + order, "sends it clients",
		},
		"for a test at the virtual address after the check": {
			patient, reads(
				reading(drained, passesNow, testedNow),
				reading(drained, passesNow, testedBefore),
				reading(drained, passesNow, testedNow),
				reading(loaded),
			),
			exitDone, "read, read, read, " + order, "sends it clients",
		},
		"not for a blind one": {brief, reads(reading(passesNow, lagging, loaded)), exitDone, order, "sends it clients"},
		"not without a check": {patient, reads(reading(unchecked, loaded)), exitDone, order, "has no check"},
		"until the timeout":   {brief, reads(reading(drained, fails)), exitProblem, "", "refused); the server stays out"},
		"for a master":        {brief, reads(backupBeside(api.PartnerSilent)), exitProblem, "", "lvs2: it is silent"},
		"not if disabled":     {patient, reads(reading(disabled)), exitProblem, "", "disable has also taken it out"},
	} {
		t.Run(name, c.run)
	}
}
