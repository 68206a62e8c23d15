// Package desired computes what this host should look like: which VIPs it holds and announces, and its IPVS table,
// routes, nftables rules and sysctls.
//
// The director collects the config, this node's roles, the health check results, the operators' overrides and the
// time in [Inputs], and calls [Inputs.ComputeNext]. It passes the resulting [State] to the applier, which changes
// whatever differs in the kernel. Nothing here has side effects or reads a clock, a file or the kernel, so anything
// that has to be remembered, such as a pool's quorum, is passed back in with the next Inputs.
//
// The package also has the pure functions that lead up to those inputs:
//
//   - [NewProbes] lists the checks that the checker has to run.
//   - [EffectivePriorities] turns the trackers' states into each virtual router's priority and eligibility.
//   - [Role.Next] follows the speaker's state changes, and decides how long an old master keeps its VIPs.
//   - [Overrides] records the operators' drains, disables and weights, and merges them with the other node's.
//   - [Losses] and [Splits] predict what a reload would do.
//
// # Why a node didn't take over
//
// [TrackerStates.Factor] decides what a failed tracker does to this node, and [WhyIneligible] names whatever keeps it
// out of the election. If it's in the election but leaves a running master alone, see package policy.
//
// # Terms
//
//   - A block is one [[vrrp]] or [[anycast]] table in the config. A [[vrrp]] block has a virtual router per IP family.
//   - A listener is one address and port that a service listens on. Each has its own IPVS service and its own [Pool].
//   - A member is a real server in a pool, and a dest is its entry in the IPVS table.
//   - A target is one check of one server or tracker, and a verdict is its state after rise and fall are applied.
//   - A path is a firewall-mark service that steers a check addressed to the VIP to one particular real server.
//   - The reach check, or VIP test, is an automatic check of whether a real server answers packets sent to the VIP.
//   - To announce a VIP is to send gratuitous ARP or neighbor advertisements for it. To offer an anycast VIP is to put
//     it on an interface where the routing daemon finds it.
//
// A real server can drain, which means staying in the table with weight 0, for three reasons: an operator asked for it
// ([Override]), it failed its checks ([FailedDest]), or it left its service ([RemovedDest]). docs/decisions/linger.md
// explains the rules for drains.
package desired
