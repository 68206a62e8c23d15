package main

import (
	"go/ast"
	"go/parser"
	"go/token"
	"go/types"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestOnlyExportedNamesLeadToInternalTypes(t *testing.T) {
	const path = "example.org/internal/in"
	internal := compile(t, path, nil, `package in
		type Result struct {
			Next    *Result
			Table   map[Key][]Element
			private Hidden
			embedded
		}
		type embedded struct{ Field Promoted }
		type Aliased interface{ Set(Argument) }
		type (Key int; Element int; Promoted int; Argument int; Returned int; Hidden int)
		func (*Result) Get() Returned
		func (*Result) get() Hidden
		func New() Hidden`)
	public := compile(t, "example.org/out", internal, `package out
		import "example.org/internal/in"
		type Node struct{}
		type Alias = in.Aliased
		func (Node) Status() (in.Result, error)
		var private in.Hidden`)

	var want []string
	for name := range strings.FieldsSeq("Aliased Argument Element Key Promoted Result Returned embedded") {
		want = append(want, path+"."+name)
	}
	if got := internalTypes([]*types.Package{public}); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

// onlyImport is a types.Importer that has one package.
type onlyImport struct{ imported *types.Package }

func (i onlyImport) Import(string) (*types.Package, error) { return i.imported, nil }

func compile(t *testing.T, path string, imported *types.Package, source string) *types.Package {
	t.Helper()
	set := token.NewFileSet()
	file, err := parser.ParseFile(set, path, source, 0)
	testenv.Must(t, err)
	config := types.Config{Importer: onlyImport{imported}, IgnoreFuncBodies: true}
	p, err := config.Check(path, set, []*ast.File{file}, nil)
	testenv.Must(t, err)
	return p
}
