// Package ipvsctl brings the IPVS table of the Linux kernel to a desired state.
//
// Describe the desired services in a Table, and call Reconciler.Reconcile. It reads the kernel's
// table, applies only the differences, and reads back what it changed. It never flushes the table,
// and never deletes a service that the caller does not own. Plan computes the differences without
// applying them. ReconcileSync does the same for the daemons that synchronise connections.
//
// The package has no state, clock or sockets of its own. It accesses the table through a Handle: package ipvsnl
// implements one for the kernel, and package ipvstest implements one in memory for tests.
package ipvsctl
