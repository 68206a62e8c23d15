// Package ipvsbench measures haldir and Debian's keepalived with large IPVS tables, in one test VM: the time to load a
// table and to change one weight, the memory of all processes, and the cost of a packet. It contains only benchmarks;
// make bench-ipvs runs them, and docs/reference/benchmarks.md explains the results.
package ipvsbench
