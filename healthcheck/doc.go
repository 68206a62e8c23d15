// Package healthcheck checks whether the real servers (backends) of a load balancer work. It probes each one at
// regular intervals and reports it as up or down. You decide how to act on that, because the package doesn't apply
// weights, enforce a quorum or drain connections.
//
// # Running checks
//
// A [Target] describes one check of one server: its type, address, interval, timeout and thresholds. A [Runner]
// checks many targets:
//
//  1. Call [NewRunner] with a callback, which must not block.
//  2. Call [Runner.Run] in its own goroutine.
//  3. Pass all targets to [Runner.Set], and call it again whenever your config changes. Unchanged targets keep their
//     status and schedule.
//  4. The callback receives a target's [Verdict] after its first check and whenever its status changes. It also gets
//     verdicts whose status hasn't changed.
//
// [Runner.Snapshot] returns the current verdicts, and [Runner.History] the recent results. If a server has several
// targets, combine their verdicts with [All] or [Any]. To check each target a single time, use [Once].
//
// # Types of checks
//
// [Target.Type] selects one of the [Types]. Each type has a struct of options, its [Spec], which [Encode] converts
// for [Target.Options]:
//
//   - [TCP], [UDP], [Ping] and [TLSHandshake] test basic connectivity.
//   - [HTTP], [HTTPS], [GRPC], [GRPCS], [DNS], [SMTP], [MySQL], [PostgreSQL] and [Redis] speak the server's
//     protocol.
//   - [Agent] asks a helper on the server, [Exec] runs a local program, and [File] looks for a local file. Agents
//     and programs can also request a [Share] of the server's weight.
//
// To add your own type, pass [Runner.Extend] a function that builds its [Checker].
//
// # From results to verdicts
//
// Each check produces a [Result], with an [Outcome] and a [Reason]. So that one lost packet doesn't take a server out
// of its pool, [Hysteresis] turns the results into a [Status]. A new target starts as [Unknown], and its first pass
// makes it [Up]. It goes [Down] after [Target.Fall] failures in a row, and comes back after [Target.Rise] passes in a
// row. [Target.Damping] makes a flapping server wait longer.
//
// Some results bypass this counting. One that's the server's own decision ([Result.Decided]), such as an agent saying
// "up" or "down", takes effect immediately. And if a problem on this host prevents the check, such as running out of
// ports, the outcome is [Inconclusive] and the status stays as it is. [Moot] doesn't change it either.
//
// # Inside a Runner
//
// One goroutine, the loop, owns the scheduler, which holds each target's state and decides when its next check is
// due. Most checks run in their own goroutines. The loop handles plain TCP connect checks itself, through
// an epoll-based connector that needs less CPU time.
package healthcheck
