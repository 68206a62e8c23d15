// Package routed tests nodes whose clients are behind a router. It contains only tests. Those of anycast, and of a pair
// without a shared network, run the real BIRD and FRR with the packaged examples. Those of a linger follow open
// connections through handovers.
package routed
