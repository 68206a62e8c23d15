// Package preflight tests whether a config would work on this host, before the daemon uses it. Package load has already
// validated the config. The tests here find what only shows when you try it:
//
//   - [Kernel] checks for the IPVS modules, source NAT and linger support that the config needs.
//   - [Listen] spends a few seconds on the network and returns a [Segment], which tells whether a router_id or VIP is
//     already in use, and whether this host's firewall gets in the way. It finds the hosts that use a VIP with a
//     "survey", which asks for the VIPs by ARP or neighbor discovery.
//   - [Trackers] and [Pools] run the trackers and the real servers' health checks once. To explain why a tracker fails,
//     Trackers looks at the "servers", the programs that are listening on this host, such as a proxy.
//   - [Firewall] predicts whether the firewall would block clients after a config change.
//
// The main callers are haldir check and haldir init. [Director] runs the first two tests and a few smaller ones for
// haldir check --director. Before a reload, the daemon calls [LacksSNAT], [LacksLinger] and [Firewall.Stopped], and
// uses a [TrackerExplainer] for the new trackers that fail.
//
// The checks and rules to try come from package desired, so they're the ones that the daemon would use. Most results
// are [config.Diagnostics]. An error means that the config is known not to work here. A test that can't tell, for
// example because it lacks privileges, only returns a warning.
package preflight
