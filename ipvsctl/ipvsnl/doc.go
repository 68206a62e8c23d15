// Package ipvsnl talks to IPVS in the Linux kernel over generic netlink. Most programs only call [Open] and pass the
// [Handle] to [ipvsctl.NewReconciler].
//
// # Handles
//
// A Handle accesses the IPVS table of one network namespace. It implements [ipvsctl.Handle], [ipvsctl.SyncHandle]
// and [ipvsctl.TimeoutHandle]. [Open] uses the caller's namespace and [OpenNetNS] another one. Both load the ip_vs
// module if it's missing and they can. [New] puts that off until the first call, for hosts that may never need IPVS.
// Even reading the table needs CAP_NET_ADMIN.
//
// [Handle.Apply] sends operations in batches, and encodes the next batch while the kernel executes the current one.
// The kernel's error numbers mean different things for different commands, so the package translates them into
// errors that you can test for with [errors.Is], such as [ipvsctl.ErrNoService]. It never retries a failed
// operation; that's left to the caller.
//
// # Without a Handle
//
// Three functions read /proc, for the network namespace of the calling thread:
//
//   - [Connections] lists the connection table.
//   - [Fingerprint] hashes the services and destinations, which is a cheap way to notice another program's changes.
//   - [ReadSyncBacklog] reports how much data is waiting in the sync daemons' sockets.
//
// [SupportsTunnel] tests whether the kernel supports an encapsulation, using a temporary namespace.
//
// # Terms in the source
//
// A link is a Handle's netlink socket. A verdict is the kernel's answer to one request: an acknowledgment or an
// error number. The commands and attributes are those of the netlink family "IPVS", in include/uapi/linux/ip_vs.h.
package ipvsnl
