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
