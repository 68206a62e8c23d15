//go:build machines

package examples

import (
	"encoding/json"
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor"
)

// followAdvice pastes the remedy of each warning of the doctor into the shell of its machine.
func (p *production) followAdvice() {
	for _, h := range p.hostsNamed("web1,web2,rs1,rs2") {
		for _, warning := range h.doctorWarnings() {
			p.Logf("%s: %s", h.name, warning.Title)
			h.expect(warning.Remedy, nil)
		}
	}
	p.awaitHealth()
}

// expectNoWarning examines the machines that the page has rebooted.
func (p *production) expectNoWarning() {
	p.expectSilentCheck()
	for _, h := range p.hostsNamed("web1,web2,rs1") {
		if warnings := h.doctorWarnings(); len(warnings) > 0 {
			p.Fatalf("after its reboot, %s has the warnings %+v", h.name, warnings)
		}
	}
}

// expectSilentCheck requires that the steps of the page leave haldir check nothing to advise.
func (p *production) expectSilentCheck() {
	for _, h := range p.nodes() {
		out := h.run("haldir check --director --json")
		if len(missingLines(out, []string{`"warnings": [],`})) > 0 {
			p.Fatalf("haldir check warns on %s:\n%s", h.name, out)
		}
	}
}

// doctorWarnings returns the faults and warnings that the doctor finds.
func (h host) doctorWarnings() []doctor.Finding {
	out, status := h.shell.Try("haldir doctor --json") // fails if there is a fault
	var report struct{ Findings []doctor.Finding }
	if err := json.Unmarshal([]byte(out), &report); err != nil {
		h.site.Fatalf("%s# haldir doctor: %v, %v\n%s", h.name, status, err, out)
	}
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return f.Severity == doctor.Note })
}
