// Package director is the director process, which makes a node's decisions and carries them out. From the config, the
// VRRP roles, the health check results and the operator's commands, it works out which VIPs, routes and IPVS services
// this host should have, and with which priority the node should stand for election. Package daemon builds the
// [Options] and calls [Director.Run]. To learn the code, read this page and then reconcile.go.
//
// The director neither sends adverts nor runs checks. Two sibling processes do that, the speaker and the checker, so
// nothing that the director waits for can delay an advert. The speaker also runs the VRRP election: the director
// gives it the priorities and the rules for preempting, asks it to hand over, and is told when a role changes.
//
// # The loop
//
// A single goroutine, the loop (loop.go), owns the director's state, so that state needs no locks. Other goroutines
// reach it by passing a function to eventLoop.do. Each iteration of the loop, called a turn, has three steps:
//
//  1. Wait for such a function, or for the earliest deadline.
//  2. Run the function, if there is one. A handler records facts, such as "this router is master" or "eth0 is down",
//     and leaves the consequences to the next step.
//  3. Call reconcile, which works out what follows from all the facts, and updates whichever outputs are out of date:
//     systemd units and cloud addresses, state files, the speaker, the kernel, the checker, the other nodes and hooks.
//
// Take a takeover as an example. The speaker reports that a router has become master, and recordTransition stores the
// new role and marks the desired state stale. In the same turn, reconcile calls deriveState, whose result includes the
// VIP, and syncHost passes that result to the applier. The applier adds the VIP in its own goroutine, while the loop
// goes on to tell the other node and to queue the hooks.
//
// The loop never waits for the network, the state directory's disk or another process. Such work runs in a goroutine,
// which brings its result back through eventLoop.do. That call blocks until the loop has run the function, so calling
// it from the loop would deadlock. A function that "must not run on the loop" either calls it or may be slow.
//
// # What lives where
//
// Roles, health, links and trackers feed into each other within one computation, so they're in this package. Every
// other subject has its own package, which can't see the director and is one of two kinds:
//
//   - A state machine, such as elections, splitbrain or linger, reads a [nodeview.View] and returns work for reconcile
//     to do. The file of the same name in this package connects it to the loop.
//   - A procedure (handover, reload or pairsync) has to wait, so it runs outside the loop. It declares the methods it
//     needs from the director, and the node_*.go files implement them.
//
// The backend*.go files answer API requests, and begin.go and end.go cover starting and stopping.
//
// # Crashes and upgrades
//
// If the director crashes or is upgraded, the supervisor starts a replacement while the speaker keeps sending adverts.
// The replacement gets the roles from the speaker, the check results from the checker and the rest from state files
// (files.go), so it can carry on without changing the host.
//
// # Words
//
//   - A block is a [[vrrp]] or [[anycast]] table in the config. A router is a virtual router, and a [[vrrp]] block has
//     one for each IP family. Its role is its VRRP state plus details, such as whether it still holds the VIPs.
//   - The desired state ([desired.State]) is what the kernel should have. The applier ([apply.Applier]) compares it
//     with the kernel and changes what differs. Each desired state has a number, its generation.
//   - The effective config is the running config plus any routers that a reload removed but that still hold VIPs.
//   - A target is one health check of one server, and its verdict is its state after rise and fall are applied.
//     The pair's verdict is something else: the first line of haldir status.
//   - A lack is something this host needs to serve a router but doesn't have, such as an interface or a kernel module.
//   - A claim is an ARP or neighbor discovery packet in which another host says that it has one of our VIPs.
//   - A resource is something outside the kernel that follows a role, such as a systemd unit or a cloud address.
//   - An offer is an anycast VIP that this node presents to the network's routers. The Offer methods of packages
//     handover and resource are unrelated: they're about handovers that no operator asked for.
//   - Tracking is about the config's trackers. The kernel's connection tracking is called conntrack.
//   - A method named syncX brings output X up to date. The connection sync, which copies IPVS connections to the other
//     node, is unrelated.
package director
