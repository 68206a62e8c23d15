// Package checkbench measures what health checks cost in the checker process and in keepalived. It drives the checker
// process as a director would. It contains only benchmarks; make bench-checks runs them.
package checkbench
