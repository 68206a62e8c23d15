package doctor

import (
	"cmp"
	"slices"
)

// Severity says how urgent a finding is.
type Severity string

// The severities, from most to least severe.
const (
	Fault   Severity = "fault"   // something is broken now, or will be after a failover
	Warning Severity = "warning" // works until something else fails
	Note    Severity = "note"    // worth knowing
)

// ranks gives each severity its sort order, with the most severe first.
var ranks = map[Severity]int{Fault: 0, Warning: 1, Note: 2}

// Finding is a mistake that the doctor found on this host, with its evidence, consequence and remedy.
type Finding struct {
	ID       string   `json:"id"`
	Severity Severity `json:"severity"`
	// Title describes the mistake on one line.
	Title string `json:"title"`
	// Evidence shows the values that the doctor read, and where they came from.
	Evidence    string `json:"evidence"`
	Consequence string `json:"consequence"`
	Remedy      string `json:"remedy"`
}

// Kind is what all findings with the same ID have in common. docs/reference/findings.md lists every kind.
type Kind struct {
	ID       string
	Severity Severity
	// Consequence says what goes wrong if the mistake isn't fixed.
	Consequence string
}

// Kinds returns every kind of finding, in the order in which docs/reference/findings.md lists them.
func Kinds() []Kind {
	return slices.Concat(
		addressKinds, arpKinds, forwardingKinds, pathKinds, reachKinds, networkKinds, clientPortKinds, publishedKinds,
		kernelKinds, firewallKinds, segmentKinds, machineKinds, tunnelKinds, markKinds, continuityKinds, peerKinds,
	)
}

// Examine runs every check on the given facts, and returns the findings with the most severe first.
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

// found records a finding, taking its severity and consequence from the Kind with this ID. It panics if there's no such
// Kind.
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

// firstTime reports whether this is the first call with this topic and subject. Checks use it to avoid reporting the
// same mistake twice. subject must be comparable.
func (e *examination) firstTime(topic string, subject any) bool {
	key := [2]any{topic, subject}
	seen := e.seen[key]
	e.seen[key] = true
	return !seen
}
