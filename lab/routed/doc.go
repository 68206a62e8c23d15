// Package routed tests nodes whose addresses a routing daemon announces: anycast, and a pair without a shared network. It
// contains only tests. They run the real BIRD and FRR with the packaged examples.
package routed
