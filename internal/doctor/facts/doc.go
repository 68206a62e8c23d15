// Package facts reads the current state of this host: interfaces, addresses, routes, kernel
// parameters, modules, sockets, the IPVS table, the programs that manage the network, and
// the stations in its segments.
//
// It changes nothing and judges nothing. Unreadable values are reported as unknown, with
// the reason, and never guessed.
package facts
