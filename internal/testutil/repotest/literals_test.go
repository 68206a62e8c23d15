package repotest

import (
	"go/ast"
	"go/token"
	"slices"
	"testing"
)

// Go accepts a literal wherever it accepts the constant of a string type. A search for the constant then misses that
// place.
func TestStatesAndModesAreComparedWithConstants(t *testing.T) {
	foreign := []string{ // these files parse the words of other programs
		"healthcheck/agent.go",              // the answer of an agent on a real server
		"internal/linux/nft/rules_linux.go", // the kernel's names of nftables expressions
	}
	files := tree(t)
	constants := stateConstants(t, files)
	for _, f := range files {
		compares := false
		for _, literal := range comparedLiterals(f) {
			names, isWord := constants[literal.Value]
			compares = compares || isWord
			if isWord && !f.test && !slices.Contains(foreign, f.name) {
				t.Errorf("%s compares with %s: use one of %v", f.set.Position(literal.Pos()), literal.Value, names)
			}
		}
		if !compares && slices.Contains(foreign, f.name) {
			t.Errorf("%s needs no exception: remove it from the list", f.name)
		}
	}
}

// stateConstants returns the names of the constants for states, health and modes, by their quoted word.
func stateConstants(t *testing.T, files []*file) map[string][]string {
	t.Helper()
	constants := make(map[string][]string)
	for _, name := range []string{"internal/vrrpstate/state.go", "internal/forwarding/mode.go", "internal/api/states.go"} {
		i := slices.IndexFunc(files, func(f *file) bool { return f.name == name })
		if i < 0 {
			t.Fatalf("%s does not exist: this test looks in the wrong place", name)
		}
		syntax := files[i].syntax
		for node := range ast.Preorder(syntax) {
			spec, ok := node.(*ast.ValueSpec)
			if !ok || len(spec.Values) != 1 {
				continue
			}
			if word, ok := spec.Values[0].(*ast.BasicLit); ok {
				constants[word.Value] = append(constants[word.Value], syntax.Name.Name+"."+spec.Names[0].Name)
			}
		}
	}
	return constants
}

// comparedLiterals returns the literals beside == and !=, and after case.
func comparedLiterals(f *file) []*ast.BasicLit {
	var operands []ast.Expr
	for node := range ast.Preorder(f.syntax) {
		switch node := node.(type) {
		case *ast.BinaryExpr:
			if node.Op == token.EQL || node.Op == token.NEQ {
				operands = append(operands, node.X, node.Y)
			}
		case *ast.CaseClause:
			operands = append(operands, node.List...)
		}
	}
	var literals []*ast.BasicLit
	for _, operand := range operands {
		if literal, ok := operand.(*ast.BasicLit); ok {
			literals = append(literals, literal)
		}
	}
	return literals
}
