// Package doctor finds the classic mistakes on LVS hosts. It is a pure function from
// the facts about a host to findings, each with its evidence, consequence and remedy.
// There is one file for each family of checks.
//
// It reads nothing itself (internal/doctor/facts does). Unknown facts lead to no finding.
//
// Not every result is just advice: the running daemon acts on [Inspect] and [ForecastListeners]. Because of them it
// installs nftables rules, sets net.ipv4.vs.conntrack, and refuses a preemption, a handover or a reload. Editing a
// diagnosis that they reach can therefore change an election, so run "make test-moves" afterward. The comments of the
// entry points that the daemon calls say so.
package doctor
