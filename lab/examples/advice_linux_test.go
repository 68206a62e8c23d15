//go:build machines

package examples

import (
	"encoding/json"
	"slices"
	"strings"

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

// checkWarnings returns the errors and warnings of haldir check on both nodes.
func (p *production) checkWarnings() (warnings []string) {
	for _, h := range p.nodes() {
		var report struct{ Errors, Warnings []struct{ Message string } }
		h.readReport("haldir check --director --json", &report)
		for _, w := range slices.Concat(report.Errors, report.Warnings) {
			warnings = append(warnings, h.name+": "+w.Message)
		}
	}
	return warnings
}

// doctorWarnings returns the faults and warnings that the doctor finds.
func (h host) doctorWarnings() []doctor.Finding {
	var report struct{ Findings []doctor.Finding }
	h.readReport("haldir doctor --json", &report)
	return slices.DeleteFunc(report.Findings, func(f doctor.Finding) bool { return f.Severity == doctor.Note })
}

// readReport decodes the JSON of a command, whatever its exit status. While the daemon tests the firewall, the command
// cannot, and advises waiting.
func (h host) readReport(command string, report any) {
	h.repeatUntil(command, "a report with a test of the firewall", func(out string, _ error) bool {
		return !strings.Contains(out, "wait until it ends") && json.Unmarshal([]byte(out), report) == nil
	})
}
