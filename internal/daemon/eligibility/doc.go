// Package eligibility works out which nodes can take over a virtual router and serve its clients.
//
// The director fills in [Inputs] with this node's own state and with the other nodes' status messages and adverts.
// [Inputs.Facts] combines them into [Facts], which has a [Router] for each [[vrrp]] block, and within that a [Member]
// for each node. All of this is pure computation. The status, the log, metrics, hooks, planned handovers and package
// elections all work from the same Facts, and package pairverdict turns them into a verdict.
//
// # Why a node can't take over
//
// Start at [Facts.Hindrances], which lists everything that's wrong with one node. A hindrance usually either makes the
// node ineligible, so that it can't become master at all, or is a "lack", which means that it can but its clients
// would miss something. This package only reports ineligibility. The node's own trackers, links and maintenance mode
// cause it; see desired.WhyIneligible.
//
// Three methods then compare a would-be successor with the current master:
//
//   - [Facts.Losses] returns the lacks that only the successor has. They keep a backup from preempting a healthy
//     master (policy.Worse), but never from replacing one that has failed.
//   - [Facts.Risks] returns the trackers that only fail on the successor, which may or may not affect clients.
//   - [Facts.Objections] returns both, along with whatever makes the successor ineligible. They stop a "planned step",
//     which is a command that moves the VIP, such as haldir failover.
//
// If nothing here explains why a backup leaves a running master alone, see package policy.
//
// # Conflicting evidence
//
// Status messages arrive about once a second, so they can lag behind the adverts. When the two disagree about who's
// master, the adverts win. A node is "silent" once its messages have stopped, and a "stranger" is a master that isn't
// one of the configured nodes. Since any host on the link may be able to send a message, only those that [Trusted]
// accepts are used. In names such as [IsDirector], "director" means a node.
package eligibility
