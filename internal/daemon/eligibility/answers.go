package eligibility

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/daemon/answers"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// What the proxies answer is deliberately missing from Facts.Hindrances, because elections and automatic handovers
// must not depend on it.

// Differences returns the confirmed ways in which the proxy on one node does worse than the one on another.
func (f Facts) Differences(r Router, worse, better string) []answers.Difference {
	if len(r.Pages) == 0 {
		return nil
	}
	one, _ := f.Node(worse)
	other, _ := f.Node(better)
	all := answers.Compare(f.Now, r.Pages, one.Answers, other.Answers)
	return slicesx.Filter(all, func(d answers.Difference) bool { return d.Confirmed })
}

// WorseAnswers returns the reasons why clients would fail on the successor's proxy (to), although they don't on the
// master's (from). There are none if the master has failed, because any successor is then worth a try.
func (f Facts) WorseAnswers(r Router, from, to Member) (all Hindrances) {
	for _, d := range f.Differences(r, to.Node, from.Node) {
		if d.Fault != answers.Expiring && !f.hasFailed(r, from, to) {
			all = append(all, d.Hindrance(f.Now, from.Node))
		}
	}
	return all
}

func (f Facts) hasFailed(r Router, master, other Member) bool {
	return master.Lack.Exists() || r.TrackersDown(master).Exists() || f.FailsClients(r, master, other)
}

// AnswersWithErrors reports whether a node's proxy answers with server errors where another node's doesn't.
func (f Facts) AnswersWithErrors(r Router, node string) bool {
	isError := func(d answers.Difference) bool { return d.Fault == answers.ServerError }
	return slices.ContainsFunc(r.Members, func(other Member) bool {
		return slices.ContainsFunc(f.Differences(r, node, other.Node), isError)
	})
}

// AnswersPending says what a planned step still has to wait for before it can rely on WorseAnswers: a node that hasn't
// finished the given round, or a difference that needs more rounds. It only considers nodes that WorseAnswers could
// object to, and their masters.
func (f Facts) AnswersPending(round int64) (unfinished, inDoubt bool) {
	for _, r := range f.Routers {
		master, served := r.Master()
		from, _ := f.Node(master.Node)
		if len(r.Pages) == 0 || !served || from.Answers.Begun == 0 {
			continue
		}
		for _, other := range r.Members {
			to, _ := f.Node(other.Node)
			if other.Master || to.Answers.Begun == 0 || f.hasFailed(r, master, other) {
				continue
			}
			behind := min(from.Answers.Finished, to.Answers.Finished) < round
			unfinished = unfinished || behind
			inDoubt = inDoubt || answers.InDoubt(f.Now, r.Pages, from.Answers, to.Answers)
		}
	}
	return unfinished, inDoubt
}
