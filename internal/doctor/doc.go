// Package doctor finds the classic mistakes on LVS hosts. It is a pure function from
// the facts about a host to findings, each with its evidence, consequence and remedy.
// There is one file for each family of checks.
//
// It reads nothing itself (internal/doctor/facts does) and changes nothing. Unknown facts
// lead to no finding.
package doctor
