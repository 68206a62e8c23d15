// Package realserver sets up a Linux host as a real server (backend) behind an IPVS load balancer. It works out
// which network settings the host needs, applies and verifies them, and can restore what was there before. The
// haldir realserver commands are built on it.
//
// # What a real server needs
//
// That depends on how the director, the load balancer's node, forwards packets:
//
//   - With direct routing (DR), packets are still addressed to the virtual IP (VIP). The host needs the VIP on its
//     loopback interface, but must keep it out of ARP, or it would draw traffic away from the director. With
//     [Service.Redirect], an nftables rule redirects the packets to a local port instead.
//   - With tunneling (TUN), the VIP goes on a tunnel device that decapsulates the packets. A [Clamp] makes TCP
//     clients send segments that fit into the tunnel.
//   - With NAT, replies must return through the director. The package turns off ICMP redirects and verifies the
//     route, but never changes it.
//   - With SNAT, the host needs no settings.
//
// # Setting up a host
//
//  1. Describe the load balancer's services in a [Cluster], and get this machine's [Host] from [ReadHost].
//  2. Call [Desired]. It finds the services that list one of the host's addresses as a real server, and returns the
//     [State] that they need. It doesn't touch the system. Call [Runner.Desired] instead if a host that has left
//     a pool should keep the VIP until its connections finish.
//  3. Pass the State to [Runner.Apply], which makes the changes and reads them back. It's safe to repeat, even after
//     a crash.
//
// [Runner.Verify] compares the host with a State and returns a [Finding] for each item, with a remedy if it's wrong.
// [Runner.Remove] undoes the setup. A [Runner] reaches the system through the [Kernel] interface, which tests can
// replace.
//
// A Runner acts only when you call it. To keep a host set up, run a [Keeper]: it repairs other programs' changes,
// and follows changes to the config and the host's addresses. It saves its status as a [Record], which [LoadRecord]
// reads.
//
// # Sharing the host
//
// The package removes or restores only what it has tagged or recorded. It tags its addresses in the kernel, keeps
// its rules in its own nftables tables, and saves the previous sysctls and tunnel settings in [Runner.StateDir]
// before changing them. Remove keeps anything that another program has created or changed since, and logs that or
// returns an error. If another program has already added a VIP to a host that isn't set up yet, Apply changes nothing
// and returns a [ForeignAddressError].
package realserver
