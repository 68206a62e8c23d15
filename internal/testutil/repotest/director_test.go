package repotest

import (
	"go/ast"
	"slices"
	"strings"
	"testing"
)

// stateMachines are the parts of the director that its loop advances.
var stateMachines = []string{
	"internal/daemon/splitbrain", "internal/daemon/resource", "internal/daemon/anycast",
	"internal/daemon/peertable", "internal/daemon/override", "internal/daemon/linger", "internal/daemon/alertlog",
	"internal/daemon/elections", "internal/daemon/notify/watcher.go", "internal/daemon/notify/states.go",
	"internal/daemon/verdictwatch",
}

func TestStateMachinesHaveNoGoroutineClockOrFile(t *testing.T) {
	found := make(map[string]bool)
	for _, f := range tree(t) {
		i := slices.IndexFunc(stateMachines, func(name string) bool {
			return name == f.dir || name == f.name
		})
		if i < 0 || f.test {
			continue
		}
		found[stateMachines[i]] = true
		for _, p := range f.imports() {
			ours := strings.TrimPrefix(p, module+"/")
			impure := []string{"os", "net", "sync", "internal/statefile", "internal/daemon/notify"}
			if slices.Contains(impure, ours) || slices.Contains(stateMachines, ours) {
				t.Errorf("%s imports %s: a state machine reads a node.View and returns work", f.name, p)
			}
		}
		where, reads := f.calls("time", "Now", "Since", "Until", "After", "Sleep")
		if reads {
			t.Errorf("%s: take the time from the view", where)
		}
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if _, starts := n.(*ast.GoStmt); starts {
				t.Errorf("%s: a state machine starts no goroutine", f.set.Position(n.Pos()))
			}
			return true
		})
	}
	if len(found) != len(stateMachines) {
		t.Errorf("found only %v of %v", found, stateMachines)
	}
}

// A package that reads these fields has its own idea of what's wrong with a node, which the next kind of fault misses.
func TestOnlyEligibilityJudgesAReport(t *testing.T) {
	fields := []string{
		"Lack", "OpenPorts", "ClosedPorts", "UsedPorts", "NeededPorts", "MissingPorts", "HungPorts",
		"DefaultRoutes", "LostRoutes", "UsedRoutes", "VanishedRoutes",
	}
	deciders := []string{"policy", "elections", "handover", "resource", "linger", "reload", "pairsync", "splitbrain"}
	forEachSelector(t, func(f *file, name, where string) {
		if slices.Contains(deciders, strings.TrimPrefix(f.dir, "internal/daemon/")) && slices.Contains(fields, name) {
			t.Errorf("%s reads %s: ask eligibility.Facts.Hindrances instead", where, name)
		}
	})
}

// Offer is the only way for a master to hand over without a command, and it gets its routers from policy.GiveWay.
func TestOnlyThePolicyStartsAHandover(t *testing.T) {
	var callers []string
	forEachSelector(t, func(f *file, name, _ string) {
		if name == "handover.Offer" {
			callers = append(callers, f.name)
		}
	})
	if !slices.Equal(callers, []string{"internal/daemon/director/elections.go"}) {
		t.Errorf("the callers of Offer are %q: add a reason to policy/giveway.go instead", callers)
	}
}

// forEachSelector visits each c in a.b.c outside tests, and also b.c.
func forEachSelector(t *testing.T, visit func(f *file, name, where string)) {
	for _, f := range tree(t) {
		ast.Inspect(f.syntax, func(n ast.Node) bool {
			if s, selects := n.(*ast.SelectorExpr); selects && !f.test {
				where := f.set.Position(s.Pos()).String()
				visit(f, s.Sel.Name, where)
				if owner, nested := s.X.(*ast.SelectorExpr); nested {
					visit(f, owner.Sel.Name+"."+s.Sel.Name, where)
				}
			}
			return true
		})
	}
}
