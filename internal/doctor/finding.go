package doctor

import (
	"cmp"
	"slices"
)

// Severity is the severity of a finding.
type Severity string

// The severities, the worst first.
const (
	Fault   Severity = "fault"   // something does not work now, or will not after a failover
	Warning Severity = "warning" // works until something else fails
	Note    Severity = "note"    // worth knowing
)

// ranks gives the order in which findings are sorted.
var ranks = map[Severity]int{Fault: 0, Warning: 1, Note: 2}

// Finding is a mistake on this host.
type Finding struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	// Title describes the mistake on one line.
	Title string `json:"title"`
	// Evidence is the value that was read, and its source.
	Evidence    string `json:"evidence"`
	Consequence string `json:"consequence"`
	Remedy      string `json:"remedy"`
}

// Kind is a kind of finding. docs/reference/findings.md lists them.
type Kind struct {
	ID       string
	Severity Severity
	// Consequence is the same for all findings of the kind.
	Consequence string
}

// Kinds returns all kinds of findings, in the order of the examination.
func Kinds() []Kind {
	return slices.Concat(
		addressKinds, arpKinds, forwardingKinds, pathKinds, reachKinds, networkKinds, clientPortKinds, publishedKinds,
		kernelKinds, firewallKinds, segmentKinds, machineKinds, tunnelKinds, markKinds, continuityKinds, peerKinds,
	)
}

// Examine checks for every kind of mistake. The worst findings come first.
func Examine(in Input) []Finding {
	e := newExamination(in)
	arp := arpRules{e}
	forwarding := forwardingRules{e}
	kernel := kernelRules{e}
	machine := machineRules{e}
	e.interfacesDown()
	e.ports()
	e.realServerAddresses()
	e.directorAddresses()
	e.anycast()
	e.duplicates()
	arp.hiding()
	arp.flux()
	arp.directorARP()
	forwarding.routing()
	forwarding.routing6()
	forwarding.sendRedirects()
	forwarding.acceptRedirects()
	e.reversePath()
	e.replyPath()
	e.ownVIPs()
	e.realServersInReach()
	e.portsInTable()
	e.listening()
	e.networks()
	e.reportTrackedServers()
	e.reportGaps()
	e.publishedPorts()
	kernel.modules()
	kernel.ipvsSysctls()
	kernel.conntrack()
	kernel.buckets()
	e.firewall()
	e.segment()
	machine.time()
	machine.managers()
	machine.otherManagers()
	tunnelRules{e}.tunnels()
	continuityRules{e}.continuity()
	e.peers()
	slices.SortStableFunc(e.findings, func(a, b Finding) int {
		return cmp.Compare(ranks[a.Severity], ranks[b.Severity])
	})
	return e.findings
}

// found adds a finding of the kind with this ID, which must exist.
func (e *examination) found(id, title, evidence, remedy string) {
	kinds := Kinds()
	i := slices.IndexFunc(kinds, func(k Kind) bool { return k.ID == id })
	k := kinds[i]
	e.findings = append(e.findings, Finding{
		ID:          k.ID,
		Severity:    k.Severity,
		Title:       title,
		Evidence:    evidence,
		Consequence: k.Consequence,
		Remedy:      remedy,
	})
}

// firstTime records a topic and subject, and reports whether they are new, so that a mistake is reported only once.
func (e *examination) firstTime(topic string, subject any) bool {
	key := [2]any{topic, subject}
	seen := e.seen[key]
	e.seen[key] = true
	return !seen
}
