//go:build machines

package examples

import (
	"encoding/json"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// followAdvice pastes the remedy of each warning of the doctor into the shell of its machine.
func (p *production) followAdvice() {
	p.awaitEndOfRelay()
	for name, warnings := range p.doctorWarnings("web1,web2,rs1,rs2") {
		for _, warning := range warnings {
			p.Logf("%s: %s", name, warning.Title)
			p.hosts[name].expect(warning.Remedy, nil)
		}
	}
	p.awaitHealth()
}

// expectNoWarning examines the machines that the page has rebooted.
func (p *production) expectNoWarning() {
	p.awaitEndOfRelay()
	if warnings := p.checkWarnings("web1,web2"); len(warnings) > 0 {
		p.Fatalf("after the reboots, haldir check warns: %q", warnings)
	}
	if warnings := p.doctorWarnings("web1,web2,rs1"); len(warnings) > 0 {
		p.Fatalf("after the reboots, the doctor warns: %+v", warnings)
	}
}

// awaitEndOfRelay waits until the master has all connections. Until then, it relays some test packets too.
func (p *production) awaitEndOfRelay() {
	p.web1.await(`! haldir status --json | grep '"relays"'`, "")
}

// expectOnlyAdviceToStart requires that haldir check advises nothing but the next steps of the page.
func (p *production) expectOnlyAdviceToStart(h host) {
	for _, warning := range p.checkWarnings(h.name) {
		if !strings.Contains(warning, "(remedy: start haldir") {
			p.Fatalf("haldir check warns: %s", warning)
		}
	}
}

// checkWarnings returns the errors and warnings of haldir check on some nodes.
func (p *production) checkWarnings(nodes string) (warnings []string) {
	type report struct{ Errors, Warnings []struct{ Message string } }
	for name, r := range reports[report](p, nodes, "haldir check --director --json") {
		for _, w := range slices.Concat(r.Errors, r.Warnings) {
			warnings = append(warnings, name+": "+w.Message)
		}
	}
	return warnings
}

// doctorWarnings returns the faults and warnings that the doctor finds, by machine.
func (p *production) doctorWarnings(machines string) map[string][]doctor.Finding {
	type report struct{ Findings []doctor.Finding }
	warnings := make(map[string][]doctor.Finding)
	for name, r := range reports[report](p, machines, "haldir doctor --json") {
		for _, f := range r.Findings {
			if f.Severity != doctor.Note {
				warnings[name] = append(warnings[name], f)
			}
		}
	}
	return warnings
}

// reports returns the JSON of a command by machine, whatever its exit status. While the daemon tests the firewall, the
// command cannot, and advises waiting.
func reports[T any](p *production, machines, command string) map[string]T {
	p.onEach(machines, "while "+command+" >/run/report.json; grep -q 'wait until it ends' /run/report.json; do :; done")
	all := make(map[string]T)
	for _, h := range p.hostsNamed(machines) {
		var report T
		testenv.Must(p, json.Unmarshal([]byte(h.run("cat /run/report.json")), &report))
		all[h.name] = report
	}
	return all
}
