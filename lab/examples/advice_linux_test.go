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
	if warnings := p.checkWarnings(); len(warnings) > 0 {
		p.Fatalf("after the reboots, haldir check warns: %q", warnings)
	}
	for _, h := range p.hostsNamed("web1,web2,rs1") {
		if warnings := h.doctorWarnings(); len(warnings) > 0 {
			p.Fatalf("after its reboot, %s has the warnings %+v", h.name, warnings)
		}
	}
}

// expectOnlyAdviceToStart requires that haldir check advises nothing but the next steps of the page.
func (p *production) expectOnlyAdviceToStart() {
	for _, warning := range p.checkWarnings() {
		if !strings.Contains(warning, "(remedy: start haldir") {
			p.Fatalf("haldir check warns: %s", warning)
		}
	}
}

// checkWarnings returns the warnings of haldir check on both nodes.
func (p *production) checkWarnings() (warnings []string) {
	for _, h := range p.nodes() {
		var report struct{ Warnings []struct{ Message string } }
		testenv.Must(p, json.Unmarshal([]byte(h.run("haldir check --director --json")), &report))
		for _, w := range report.Warnings {
			warnings = append(warnings, h.name+": "+w.Message)
		}
	}
	return warnings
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
