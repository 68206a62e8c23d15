// Package vrrpbench measures VRRP in haldir and in Debian's keepalived. It measures a client's outage when a host,
// a process or a proxy dies, or when a master hands over, and counts the HTTP requests that handovers break. It also
// measures a node's load with many virtual routers, with busy processors, and during a flood of packets.
//
// It contains only benchmarks. make bench-vrrp runs them and prints a table, which
// docs/reference/benchmarks.md explains.
package vrrpbench
