// Package lab runs a whole Haldir cluster on one machine, so that you can break it and measure what a client
// notices. The haldir lab commands and the tests in test/stories are built on it. It needs Linux and root.
//
// Each machine is a [Node] with its own network namespace. A Linux bridge, the switch, connects the directors, the
// real servers and a router, and the client sits behind that router. In this package, "node" means any of these
// machines, and a director ([KindDirector]) is a node that runs the daemon.
//
// The lab runs the real haldir binary as a user would, and reads its state from the kernel, the network and the API.
//
// # Running a scenario
//
// A [Spec] describes a lab: its size, forwarding mode, services and request rates. Start from [DefaultSpec], or read
// one from TOML with [LoadSpec]. [Play] builds the lab, runs each [Step] of the Spec (a fault or a repair) while the
// client sends requests, and prints the results. [Demo] plays a fixed series of scenes.
//
// # Controlling a cluster
//
// For more control, use a [Cluster] directly:
//
//  1. [New] creates the namespaces, links and config, but starts no process. Set [Options.Haldir] unless the running
//     program is haldir itself.
//  2. [Cluster.Start] starts the servers and the directors, and [Cluster.AwaitWell] waits until they report a
//     healthy pair.
//  3. [Cluster.StartClient] sends a steady stream of requests to the virtual IP (VIP).
//  4. Get a node with [Cluster.Node] and inject a fault, such as [Node.Crash], [Node.Cut] or [Node.Kill].
//     [Cluster.Partition] separates the directors from each other.
//  5. [Cluster.Close] kills the processes and removes everything. If your program is killed first, the next call to
//     New removes the leftovers; see [Sweep].
//
// To see what happened, read the client's reports or call [Node.Status].
//
// # Related packages
//
// Package [github.com/haldir-lb/haldir/internal/lab/traffic] implements the client and the responders that answer it.
// Every forwarding mode except [ForwardNone] needs the ip_vs module. If your kernel lacks it, package
// [github.com/haldir-lb/haldir/internal/lab/guest] can run your program in a test VM that has it.
package lab
