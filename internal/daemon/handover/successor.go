package handover

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/pair"
	"github.com/haldir-lb/haldir/internal/daemon/verdict"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// withSuccessor returns the routers that another node might be able to take over at no cost to clients, and a problem
// for each remaining router.
func (s *Snapshot) withSuccessor(routers []config.VRRP) (ready []config.VRRP, problems []api.Handover) {
	facts := s.Pair.Facts()
	for _, v := range routers {
		var others []string
		for _, on := range facts.Router(v.Name).On {
			if on.Node != s.Config.Node {
				others = append(others, on.Node)
			}
		}
		if why := s.whyNoSuccessor(facts, v, others...); why != "" {
			problems = append(problems, api.Handover{Router: v.Name, Problem: why})
			continue
		}
		ready = append(ready, v)
	}
	return ready, problems
}

// whyNoSuccessor returns why none of the given nodes should take a router over from this one. The result is empty if
// nothing is known against one of them.
func (s *Snapshot) whyNoSuccessor(facts pair.Facts, v config.VRRP, nodes ...string) string {
	var all []string
	remedy := ""
	for _, name := range nodes {
		objections := s.objections(facts, v, s.Config.Node, name)
		if len(objections) == 0 {
			return ""
		}
		if objections[0].Is(hindrance.NotLeader) {
			remedy = " (remedy: change the leader in the program that chooses it, and the addresses follow)"
		}
		all = append(all, fmt.Sprintf("%s cannot take it now: %s", name, verdict.Objection(objections[0])))
	}
	return strings.Join(all, "; ") + remedy
}

// objections returns what speaks against moving a router, and with it the rest of its sync group.
func (s *Snapshot) objections(facts pair.Facts, v config.VRRP, from, to string) pair.Standing {
	own := config.Block(v.Name)
	group := slicesx.Filter(s.MovingWith(v), func(block string) bool { return block != own })
	var all pair.Standing
	for _, block := range slices.Insert(group, 0, own) {
		r := facts.Router(block)
		all = append(all, facts.Objections(r, r.At(from), r.At(to))...)
	}
	return all
}
