package hindrance

import (
	"os"
	"reflect"
	"regexp"
	"testing"
)

// The constants are read from the source, so that a new one can't be forgotten here too.
func TestEveryKindHasACompleteRow(t *testing.T) {
	declared := func(path, typeName string) map[string]bool {
		source, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		values := make(map[string]bool)
		for _, match := range regexp.MustCompile(typeName+` = "(.+)"`).FindAllSubmatch(source, -1) {
			values[string(match[1])] = true
		}
		return values
	}
	all, causes := declared("hindrance.go", "Kind"), declared("../api/causes.go", "Cause")
	if len(all) != len(kinds) {
		t.Errorf("there are %d kinds and %d rows", len(all), len(kinds))
	}
	for kind := range all {
		row := kinds[Kind(kind)]
		for column, value := range reflect.ValueOf(row).Fields() {
			if value.IsZero() {
				t.Errorf("%s has no %s", kind, column.Name)
			}
		}
		if !declared("../api/states.go", "PairState")[row.state] {
			t.Errorf("%s has the state %q, which isn't an api.PairState", kind, row.state)
		}
		if !causes[row.cause] {
			t.Errorf("%s has the cause %q, which isn't an api.Cause", kind, row.cause)
		}
	}
}
