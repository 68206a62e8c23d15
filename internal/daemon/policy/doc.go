// Package policy decides every move of a VIP that nobody asked for while its master is running: whether this node
// replaces the master or, being the master, hands over, and when and why.
//
// The rules are all behind one pure function, [Decide], which takes a [Situation] and returns a [Decision] for one
// virtual router. Package elections calls it for the running daemon and keeps its [Memory] between calls. Commands,
// the handling of systemd units, the status and haldir check rely on the same function, so they all agree.
//
// The policy never delays the takeover from a master that has gone silent or resigned. The speaker (package vrrp)
// handles that on its own. It also carries out preemptions and runs their timers, following Decision.Params. The
// policy can only make such a takeover faster, by letting a pair's only backup skip the skew time after a fault.
//
// # Why a node didn't take over
//
// If the master's adverts had stopped and no other backup won, look for something that kept the node out of the
// election, such as maintenance, a failed tracker or a VRRP interface that was down. Packages eligibility and
// hindrance cover those causes.
//
// If the master was running, Decision.Reason has the answer. The first line that matches decides:
//
//	NotBackup     stays      this node is the master, or is out of the election
//	NoMaster      stays      it doesn't know of a master
//	NotHigher     stays      its priority is no higher than the master's
//	LastResort    no delay   the master has dropped to priority 1
//	Ceded         stays      it handed over on request, and the master's priority hasn't dropped further than its own
//	Owner         no delay   its priority is 255
//	Ordered       no delay   an operator asked for the move, as with haldir failback
//	Incomplete    stays      it skipped part of its config (which also rules out LastResort and Owner)
//	NoPreemption  stays      the config has preempt = false, and it isn't back from a pause that max_pause covers
//	Worse         stays      the master is healthy, and clients would lose something on this node
//	Stalled       no delay   it has just lost its role in a first stall, or in a pause that max_pause covers
//
// If none matches, the node takes over after the longest of these waits, each of which has a time limit:
//
//	Higher        preempt_delay
//	Unchecked     for the first health checks of its real servers
//	CatchingUp    for fresh health results and the IPVS connection table
//	Untested      for the firewall tests on both nodes
//	NoMessage     for a status message from the master
//
// Even then, if the master is running systemd units, the node doesn't preempt. It asks the master to stop them and hand
// over ([Ask]). The exception is a last-resort master that hasn't done so within a minute.
//
// # Why a master handed over
//
// The usual reason is [Outclassed]: it had every fault that its successor had, and more. eligibility.Facts.Outclasses
// compares the nodes, and giveway.go decides when to act on that. The other reasons in that file cover units, cloud
// addresses and a master that was only paused.
//
// # Safeguards only protect a healthy master
//
// A safeguard may warn, refuse a command, or delay a move away from a healthy master. Once one of the master's
// trackers fails, the configured priorities decide, because otherwise a minor problem on the backup could keep the VIP
// on a dead proxy. TestFileDecidesBesideAFailingMaster holds Decide to this rule and lists the exceptions.
//
// Only one thing can delay the tracker's failure itself. After evidence of a load spike (a "peak" in the names here),
// a [Tracker] becomes "patient" and gets a longer timeout for a limited time. So a backup may also be staying put
// because the master's tracker hasn't failed yet.
//
// docs/decisions/moves.md describes the cases behind the rules, and the alternatives that we rejected.
package policy
