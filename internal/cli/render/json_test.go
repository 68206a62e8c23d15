package render

import (
	"encoding"
	"encoding/json"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/doctor/trace"
	"github.com/haldir-lb/haldir/realserver"
)

// The JSON output of all commands has explicit field names in lower case.
func TestJSONIsInOneStyle(t *testing.T) {
	seen := map[reflect.Type]bool{}
	outputs := []any{
		CheckReport{}, Examination{}, VersionInfo{}, Ownership{}, ServerStatus{}, Connection{},
		trace.Journey{}, trace.Frame{}, []realserver.Finding{},
		api.Status{}, api.ReloadResult{}, api.ConfirmResult{}, api.Server{}, api.ChecksReport{},
		api.FailoverResult{}, api.MaintenanceResult{}, api.EventsResult{},
	}
	for _, v := range outputs {
		checkStyle(t, reflect.TypeOf(v), seen)
	}
}

var lowerCase = regexp.MustCompile(`^[a-z][a-z0-9_]*$`)

func checkStyle(t *testing.T, of reflect.Type, seen map[reflect.Type]bool) {
	t.Helper()
	containers := []reflect.Kind{reflect.Pointer, reflect.Slice, reflect.Map, reflect.Array}
	for slices.Contains(containers, of.Kind()) {
		of = of.Elem()
	}
	if of.Kind() != reflect.Struct || seen[of] {
		return
	}
	own := reflect.PointerTo(of)
	marshalsJSON := own.Implements(reflect.TypeFor[json.Marshaler]())
	marshalsText := own.Implements(reflect.TypeFor[encoding.TextMarshaler]())
	if marshalsJSON || marshalsText {
		return
	}
	seen[of] = true
	for f := range of.Fields() {
		f := f
		name, _, _ := strings.Cut(f.Tag.Get("json"), ",")
		private := !f.IsExported() && !f.Anonymous
		if name == "-" || private {
			continue
		}
		if !f.Anonymous && !lowerCase.MatchString(name) {
			t.Errorf("%s.%s is called %q in JSON", of, f.Name, name)
		}
		checkStyle(t, f.Type, seen)
	}
}
