package testenv

import (
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"testing"
)

// Contains checks that the JSON text all has every field of the JSON text part, with the same value.
func Contains(tb testing.TB, all, part []byte) {
	tb.Helper()
	var got, want any
	Must(tb, json.Unmarshal(all, &got))
	Must(tb, json.Unmarshal(part, &want))
	for _, difference := range differences("", got, want) {
		tb.Errorf("%s in %.80s", difference, part)
	}
}

// HasObject checks that the JSON output of a program has an object, at any depth, with all fields of the JSON text
// part. So the fields that other versions of the program add do not matter.
func HasObject(tb testing.TB, output, part string) {
	tb.Helper()
	var got, want any
	Must(tb, json.Unmarshal([]byte(output), &got))
	Must(tb, json.Unmarshal([]byte(part), &want))
	if !hasObject(got, want) {
		tb.Errorf("no object has %s in %s", part, output)
	}
}

func hasObject(got, want any) bool {
	children, _ := got.([]any)
	if object, ok := got.(map[string]any); ok {
		if len(differences("", object, want)) == 0 {
			return true
		}
		children = slices.Collect(maps.Values(object))
	}
	return slices.ContainsFunc(children, func(child any) bool { return hasObject(child, want) })
}

// differences describes the values in want that got lacks.
func differences(path string, got, want any) (found []string) {
	switch want := want.(type) {
	case map[string]any:
		table, _ := got.(map[string]any)
		for key, value := range want {
			found = append(found, differences(path+"."+key, table[key], value)...)
		}
		return found
	case []any:
		if list, ok := got.([]any); ok && len(list) == len(want) {
			for i := range want {
				element := fmt.Sprintf("%s[%d]", path, i)
				found = append(found, differences(element, list[i], want[i])...)
			}
			return found
		}
	default:
		if got == want {
			return nil
		}
	}
	return []string{fmt.Sprintf("%s is %v, want %v", path, got, want)}
}
