package probe

import (
	"flag"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

var update = flag.Bool("update", false, "add new fields to the list of package formats")

func TestFormatsKeepTheirFields(t *testing.T) {
	formats.Check(t, *update, formats.Types{
		"probe/beat":    reflect.TypeFor[beat](),
		"probe/order":   reflect.TypeFor[order](),
		"probe/results": reflect.TypeFor[results](),
	})
}
