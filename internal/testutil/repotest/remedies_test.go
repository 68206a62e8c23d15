package repotest

import (
	"go/ast"
	"strings"
	"testing"
)

func TestOnlyPackagePhraseMarksRemedies(t *testing.T) {
	for _, f := range tree(t) {
		if f.test || f.name == "internal/util/phrase/remedy.go" {
			continue
		}
		for node := range ast.Preorder(f.syntax) {
			if literal, ok := node.(*ast.BasicLit); ok && strings.Contains(literal.Value, "(remedy:") {
				t.Errorf("%s: use phrase.Remedy or phrase.CutRemedy", f.set.Position(literal.Pos()))
			}
		}
	}
}
