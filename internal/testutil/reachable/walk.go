package main

import (
	"go/types"
	"slices"
)

// internalTypes returns the sorted names of the internal types that the exported names of some packages lead to.
func internalTypes(public []*types.Package) []string {
	seen := reached{}
	for _, p := range public {
		for _, name := range p.Scope().Names() {
			seen.addExported(p.Scope().Lookup(name))
		}
	}
	var names []string
	for t := range seen {
		named, ok := t.(*types.Named)
		if !ok {
			continue
		}
		if p := named.Obj().Pkg(); p != nil && isInternal(p.Path()) {
			names = append(names, p.Path()+"."+named.Obj().Name())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// reached is the set of the types found so far.
type reached map[types.Type]bool

func (r reached) addExported(o types.Object) {
	if o.Exported() {
		r.add(o.Type())
	}
}

// add adds a type, and all types that another package can get from it or pass to it.
func (r reached) add(t types.Type) {
	t = types.Unalias(t)
	if r[t] {
		return
	}
	r[t] = true
	switch t := t.(type) {
	case *types.Named:
		r.add(t.Underlying())
		for method := range t.Methods() {
			r.addExported(method)
		}
	case *types.Interface:
		for method := range t.Methods() {
			r.addExported(method)
		}
	case *types.Struct:
		for field := range t.Fields() {
			if field.Exported() || field.Embedded() {
				r.add(field.Type())
			}
		}
	case *types.Signature:
		r.add(t.Params())
		r.add(t.Results())
	case *types.Tuple:
		for v := range t.Variables() {
			r.add(v.Type())
		}
	case *types.Map:
		r.add(t.Key())
		r.add(t.Elem())
	case interface{ Elem() types.Type }: // a pointer, a slice, an array or a channel
		r.add(t.Elem())
	}
}
