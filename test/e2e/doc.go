// Package e2e tests haldir's commands and processes from end to end, mostly in network namespaces. It contains only
// tests. The test binary acts as haldir itself, so that the race detector covers the daemon too.
package e2e
