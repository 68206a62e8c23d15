package api

import (
	"flag"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

var update = flag.Bool("update", false, "add new fields to the list of package formats")

func TestFormatsKeepTheirFields(t *testing.T) {
	types := formats.Types{
		"partner/failure": reflect.TypeFor[failure](),
		"join/request":    reflect.TypeFor[Applicant](),
		"join/answer":     reflect.TypeFor[Welcome](),
	}
	for method := range reflect.TypeFor[Partner]().Methods() {
		if method.Type.NumIn() > 1 { // the first argument is the context
			types["partner/"+method.Name+"/request"] = method.Type.In(1)
		}
		types["partner/"+method.Name+"/answer"] = method.Type.Out(0)
	}
	formats.Check(t, *update, types)
}
