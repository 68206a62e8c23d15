// Package pairverdict computes the verdict, the first line of haldir status. It answers two questions: are clients
// being served, and could another node take over right now?
//
// [Judge] is a pure function of [eligibility.Facts], so it only says what's true at this moment. Package verdictwatch
// decides whether a verdict has lasted long enough to report, and returns it as a [Change].
//
// # How a verdict is reached
//
// Each virtual router is judged separately, which yields a "finding": a state, a cause and a clause of text. The
// number of masters determines how:
//
//   - With none, it's an outage, unless this node is cut off and can't tell.
//   - With one, we look for another host that uses the VIP, then for a reason why the master's clients would fail, and
//     then at the backups. The best backup decides whether the pair is redundant.
//   - With several, it's a split brain.
//
// Routers with the same finding share a line, and the worst finding becomes the pair's state. A service for which the
// master reaches too few real servers overrides that with "not served".
//
// A node that has only [[anycast]] blocks isn't part of a pair, and gets its verdict from [JudgeOffers] instead.
//
// # Terms
//
//   - A "hindrance" is a reason why one node can't take over or serve; see package hindrance.
//   - The [Cause] says why the verdict isn't OK, in a form that programs can rely on. Among causes with the same state,
//     the one with the highest "gravity" is reported, so that planned work never hides a fault.
//   - The "remedy" is what the operator should do first. The next status will show whether more is needed.
//   - A [Part] is a virtual router, service or node with a state of its own. [News] describes parts that have changed
//     while the pair's state stayed the same.
//
// docs/decisions/verdict.md explains the reasons for the rules.
package pairverdict
