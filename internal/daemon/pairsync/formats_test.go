package pairsync

import (
	"flag"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/formats"
)

var update = flag.Bool("update", false, "add new fields to the list of package formats")

func TestFormatsKeepTheirFields(t *testing.T) {
	formats.Check(t, *update, formats.Types{
		"partners.json": reflect.TypeFor[map[string]partnerInfo](),
		"moves.json":    reflect.TypeFor[map[string]movesCopy](),
	})
}
