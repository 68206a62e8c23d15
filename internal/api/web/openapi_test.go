package web

import (
	"bytes"
	"encoding"
	"encoding/json"
	"flag"
	"go/ast"
	"go/parser"
	"go/token"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
)

var update = flag.Bool("update", false, "write ../openapi.json")

type object = map[string]any

// texts describes the requests whose answers are not JSON.
var texts = map[string]string{
	"/":        "The status page.",
	"/metrics": "The metrics in the text format of Prometheus.",
	"/master/{name}": "Answers 200 if this node is master of the virtual router and has its addresses, " +
		"otherwise 503 with the state.",
	"/page.json":    "Data for the status page only. It can change in any release, so use /status and /events instead.",
	"/openapi.json": "This description.",
}

// TestOpenAPIDescribesEveryRequestAndField derives the description from the handlers, the methods of api.Backend, and
// the comments of the types.
func TestOpenAPIDescribesEveryRequestAndField(t *testing.T) {
	comments := readComments(t, "../../config", "..", "../journal")
	d := describer{T: t, comments: comments, schemas: object{}}
	paths := object{}
	add := func(server, pattern string) {
		verb, path, _ := strings.Cut(pattern, " ")
		withoutMuxSyntax := strings.NewReplacer("{$}", "", "...", "")
		path = withoutMuxSyntax.Replace(path)
		name := filepath.Base(path)
		operation := object{
			"description": texts["/"+name],
			"responses":   object{"200": object{"description": "The answer."}},
		}
		if text, plain := texts[path]; plain {
			operation["description"] = text
		} else if name != "openapi.json" {
			method := strings.ToUpper(name[:1]) + name[1:]
			operation = d.operation(verb, method)
		}
		if _, name, found := strings.Cut(path, "{"); found {
			operation["parameters"] = []object{{
				"name":     strings.TrimSuffix(name, "}"),
				"in":       "path",
				"required": true,
				"schema":   object{"type": "string"},
			}}
		}
		if operation["description"] == "" {
			t.Errorf("%s has no description", pattern)
		}
		paths[path] = object{
			strings.ToLower(verb): operation,
			"servers":             []object{{"url": server}},
		}
	}
	servers := map[string]string{ // by the file that registers their requests
		"../routes.go": "http+unix://%2Frun%2Fhaldir%2Fhaldir.sock",
		"handler.go":   "http://127.0.0.1:9512",
	}
	route := regexp.MustCompile(`"((?:GET|POST|PUT|DELETE) /[^"]*)"`)
	for file, server := range servers {
		source, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		source = bytes.ReplaceAll(source, []byte(`"+Version+"`), []byte(api.Version))
		for _, pattern := range route.FindAllSubmatch(source, -1) {
			add(server, string(pattern[1]))
		}
	}
	if len(paths) < 20 {
		t.Errorf("found only %d requests", len(paths))
	}
	var want bytes.Buffer
	encoder := json.NewEncoder(&want)
	encoder.SetIndent("", " ")
	encoder.SetEscapeHTML(false)
	err := encoder.Encode(object{
		"openapi":    "3.1.0",
		"info":       object{"title": "haldir", "version": api.Version},
		"paths":      paths,
		"components": object{"schemas": d.schemas},
	})
	if err != nil {
		t.Fatal(err)
	}
	if *update && !t.Failed() {
		if err := os.WriteFile("../openapi.json", want.Bytes(), 0o644); err != nil {
			t.Fatal(err)
		}
	} else if !bytes.Equal(want.Bytes(), api.OpenAPI) {
		t.Error("internal/api/openapi.json is outdated: go test ./internal/api/web -run OpenAPI -update")
	}
	w := serveRequest(Handler(node{}), "GET", "/openapi.json")
	if w.Code != http.StatusOK || !bytes.Equal(w.Body.Bytes(), api.OpenAPI) {
		t.Errorf("GET /openapi.json: %d %.100s", w.Code, w.Body)
	}
}

// describer builds the schemas of Go types.
type describer struct {
	*testing.T
	comments map[string]string // by package, type and field or method
	schemas  object
}

// operation describes the request that calls a method of api.Backend.
func (d describer) operation(verb, name string) object {
	if name == "Drill" {
		name = "NoteDrill"
	}
	backend := reflect.TypeFor[api.Backend]()
	method, found := backend.MethodByName(name)
	if !found {
		d.Errorf("api.Backend has no method %s", name)
		return object{}
	}
	about := d.comments["api.Backend."+name]
	content := func(schema object) object {
		return object{"application/json": object{"schema": schema}}
	}
	failure := object{
		"type":       "object",
		"properties": object{"error": object{"type": "string"}},
	}
	result := d.schema(method.Type.Out(0))
	operation := object{
		"description": about,
		"responses": object{
			"200": object{"description": "The result.", "content": content(result)},
			"default": object{
				"description": "The request was refused or has failed. The error says why. " +
					"Without /v1 in the path it is plain text.",
				"content": content(failure),
			},
		},
	}
	var parameters []object
	query := func(name, about string, t reflect.Type) {
		parameter := object{
			"name":        strings.ToLower(name),
			"in":          "query",
			"description": about,
			"schema":      d.schema(t),
		}
		parameters = append(parameters, parameter)
	}
	parameterNames := strings.Fields(d.comments["parameters of "+name])
	for i := 1; i < method.Type.NumIn(); i++ { // parameter 0 is the context
		switch in := method.Type.In(i); {
		case in.Kind() == reflect.String:
			query(parameterNames[i], "", in)
		case verb == "GET":
			for _, f := range reflect.VisibleFields(in) {
				query(f.Name, d.comment(in, f), f.Type)
			}
		default:
			required := in != reflect.TypeFor[api.ConfirmRequest]() && in != reflect.TypeFor[api.FailbackRequest]()
			operation["requestBody"] = object{"required": required, "content": content(d.schema(in))}
		}
	}
	if parameters != nil {
		operation["parameters"] = parameters
	}
	return operation
}

func (d describer) schema(t reflect.Type) object {
	textMarshaler := reflect.TypeFor[encoding.TextMarshaler]()
	switch {
	case t == reflect.TypeFor[time.Time]():
		return object{"type": "string", "format": "date-time"}
	case t == reflect.TypeFor[time.Duration](), t.Implements(textMarshaler):
		return object{"type": "string"}
	}
	switch t.Kind() {
	case reflect.Pointer:
		return d.schema(t.Elem())
	case reflect.Slice: // nil becomes null
		return object{"type": []string{"array", "null"}, "items": d.schema(t.Elem())}
	case reflect.Map:
		return object{"type": "object", "additionalProperties": d.schema(t.Elem())}
	case reflect.Struct:
		if _, known := d.schemas[t.Name()]; !known {
			d.addStruct(t)
		}
		return object{"$ref": "#/components/schemas/" + t.Name()}
	case reflect.Bool:
		return object{"type": "boolean"}
	case reflect.Float64:
		return object{"type": "number"}
	case reflect.String:
		return object{"type": "string"}
	case reflect.Int, reflect.Int64, reflect.Uint8, reflect.Uint16, reflect.Uint32, reflect.Uint64:
		return object{"type": "integer"}
	}
	d.Errorf("%s has no schema", t)
	return object{}
}

// addStruct adds the schema of a struct type to d.schemas.
func (d describer) addStruct(t reflect.Type) {
	properties := object{}
	required := []string{}
	schema := object{
		"type":        "object",
		"description": d.comments[t.String()],
		"properties":  properties,
	}
	d.schemas[t.Name()] = schema // before the fields, which may refer to this type
	for _, f := range reflect.VisibleFields(t) {
		name, options, _ := strings.Cut(f.Tag.Get("json"), ",")
		if f.Anonymous || name == "-" {
			continue // VisibleFields has the fields of an embedded type too
		}
		property := d.schema(f.Type)
		property["description"] = d.comment(t, f)
		properties[name] = property
		if !strings.HasPrefix(options, "omit") {
			required = append(required, name)
		}
	}
	schema["required"] = required
}

// comment returns the comment of a field, which is required.
func (d describer) comment(t reflect.Type, f reflect.StructField) string {
	embeddings := f.Index[:len(f.Index)-1]
	for _, i := range embeddings {
		t = t.Field(i).Type // the embedded type that has the field
	}
	about := d.comments[t.String()+"."+f.Name]
	if about == "" {
		d.Errorf("%s.%s has no comment, which describes the field in openapi.json", t, f.Name)
	}
	return about
}

// readComments returns the comments of types, fields and methods, and the parameters of methods. A comment that names
// the next field too describes both.
func readComments(t *testing.T, folders ...string) map[string]string {
	all := make(map[string]string)
	for _, folder := range folders {
		files, err := filepath.Glob(filepath.Join(folder, "*.go"))
		if err != nil || len(files) == 0 {
			t.Fatal(folder, err)
		}
		for _, file := range files {
			syntax, err := parser.ParseFile(token.NewFileSet(), file, nil, parser.ParseComments)
			if err != nil {
				t.Fatal(err)
			}
			for _, declaration := range syntax.Decls {
				general, _ := declaration.(*ast.GenDecl)
				if general == nil || general.Tok != token.TYPE {
					continue
				}
				spec := general.Specs[0].(*ast.TypeSpec)
				typeName := syntax.Name.Name + "." + spec.Name.Name
				all[typeName] = oneLine(general.Doc.Text())
				switch kind := spec.Type.(type) {
				case *ast.StructType:
					addMembers(all, typeName, kind.Fields)
				case *ast.InterfaceType:
					addMembers(all, typeName, kind.Methods)
				}
			}
		}
	}
	return all
}

// addMembers adds the fields or methods of one type to the result of readComments.
func addMembers(comments map[string]string, typeName string, members *ast.FieldList) {
	previous := ""
	for _, member := range members.List {
		about := oneLine(member.Doc.Text() + member.Comment.Text())
		for _, n := range member.Names {
			namedByPrevious := slices.Contains(strings.Fields(previous), n.Name)
			if about == "" && namedByPrevious {
				about = previous
			}
			comments[typeName+"."+n.Name] = about
			method, isMethod := member.Type.(*ast.FuncType)
			if !isMethod {
				continue
			}
			for _, group := range method.Params.List {
				for _, parameter := range group.Names {
					comments["parameters of "+n.Name] += parameter.Name + " "
				}
			}
		}
		previous = about
	}
}

func oneLine(text string) string { return strings.Join(strings.Fields(text), " ") }
