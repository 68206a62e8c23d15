package formats

import (
	"encoding"
	"encoding/json"
	"reflect"
	"slices"
	"strings"
)

// Shapes returns the path and the type of each field in the JSON of a type, sorted, as in "$.routers[].name string".
// All paths begin with the given one.
func Shapes(path string, typ reflect.Type) []string { return shapes(path, typ, nil) }

// shapes is Shapes within some outer structs.
func shapes(path string, typ reflect.Type, outer []reflect.Type) (all []string) {
	marshalsJSON := typ.Implements(reflect.TypeFor[json.Marshaler]())
	marshalsText := typ.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	switch {
	case marshalsJSON || marshalsText:
		return []string{path + " " + typ.String()}
	case typ.Kind() == reflect.Pointer:
		return shapes(path, typ.Elem(), outer)
	case typ.Kind() == reflect.Slice || typ.Kind() == reflect.Array:
		return shapes(path+"[]", typ.Elem(), outer)
	case typ.Kind() == reflect.Map:
		return shapes(path+"{}", typ.Elem(), outer)
	case typ.Kind() != reflect.Struct:
		return []string{path + " " + typ.Kind().String()}
	case slices.Contains(outer, typ):
		return []string{path + " recursive"}
	}
	outer = append(outer, typ)
	for field := range typ.Fields() {
		name, _, _ := strings.Cut(field.Tag.Get("json"), ",")
		private := !field.IsExported() && !field.Anonymous
		switch {
		case name == "-" || private: // not in the JSON
		case field.Anonymous && name == "":
			all = append(all, shapes(path, field.Type, outer)...)
		case name == "":
			all = append(all, shapes(path+"."+field.Name, field.Type, outer)...)
		default:
			all = append(all, shapes(path+"."+name, field.Type, outer)...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}
