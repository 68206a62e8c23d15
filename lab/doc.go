// Package lab runs a cluster on one machine: directors, real servers, a router and a client, each in
// its own network namespace on a Linux bridge. It injects faults, observes the network, and contains
// the demonstration.
//
// Package traffic contains the client, and package guest provides a kernel for hosts without ip_vs. The lab runs the
// haldir binary as a user would, and reads haldir's state from the kernel, the network and the API.
package lab
