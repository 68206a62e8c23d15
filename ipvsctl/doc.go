// Package ipvsctl manages IPVS, the Linux kernel's load balancer. You describe the services that you want, and the
// package makes the kernel's table match. It applies only the differences and never flushes the table, so unchanged
// services aren't disturbed, and other programs can keep their own services in the same table.
//
// # Tables
//
// A [Table] is the desired state, a list of [Service] values. A service's [ServiceKey] is either a protocol, virtual
// IP (VIP) and port, or a firewall mark. Each of its real servers is a [Dest] (a destination, in the kernel's
// terms), with a weight and a [Forward] method.
//
// A [LiveTable] is what the kernel currently has, including connection counts and [Stats].
//
// # Reconciling
//
//  1. Open a [Handle], through which the package reads and changes the kernel's table. Package
//     [github.com/haldir-lb/haldir/ipvsctl/ipvsnl] provides the real one, and
//     [github.com/haldir-lb/haldir/ipvsctl/ipvstest] an in-memory one for tests.
//  2. Build a Table and check it with [Table.Validate].
//  3. Call [NewReconciler], and then [Reconciler.Reconcile]. It reads the kernel's table, applies an [Op] for each
//     difference, and reads back what it changed.
//  4. Check [Result.Err] as well as the returned error. Reconcile itself fails only if it can't read the table. A
//     failed operation doesn't stop the others, and is listed in [Result.Failed].
//
// A [Reconciler] keeps no copy of the table, so you can call it again at any time to apply a new Table, retry
// failures or repair another program's changes. With a large table, [Changed] and [Reconciler.ReconcileServices] let
// you limit the work to the services that differ. [Plan] computes the operations without applying them.
//
// # Ownership
//
// The kernel doesn't record who created a service, so you pass a function, owned, that says which ones are yours. A
// service that's missing from your Table is deleted only if owned returns true for it. Otherwise it's left alone,
// and [Foreign] lists it. A service that is in your Table is always made to match, destinations included, whatever
// owned says.
//
// # Connection sync and timeouts
//
// The kernel's sync daemons copy connection entries between nodes, so that connections can survive a failover.
// [ReconcileSync] starts and stops them through a [SyncHandle], given a [SyncDaemon] for each one that should run.
// [SyncSettings] returns the sysctls that go with them.
//
// [KeepTimeouts] sets the [Timeouts] for idle connections through a [TimeoutHandle]. It records the original values
// in [HeldTimeouts], so that it can restore them later.
//
// The package has no state, clock or sockets of its own, and reaches the kernel only through these handles.
package ipvsctl
