package healthcheck

import (
	"bytes"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strconv"
	"strings"
)

// ValidJSONPath returns an error if path is not a valid path in a JSON document.
func ValidJSONPath(path string) error {
	if slices.Contains(strings.Split(path, "."), "") {
		return fmt.Errorf("%q is not a path of field names with dots between them", shorten(path))
	}
	return nil
}

// validJSONValue returns an error if a field cannot be compared with value.
func validJSONValue(value any) error {
	switch value.(type) {
	case string, float64, bool:
		return nil
	}
	return errors.New("a field can only be compared with a text, a number or a truth value")
}

// judgeJSON compares the fields of a document with the required values, in the order of paths. If a field differs, it
// returns a failed result and false.
func judgeJSON(body []byte, paths []string, want map[string]any) (Result, bool) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var document any
	err := d.Decode(&document)
	if err == nil {
		if _, after := d.Token(); !errors.Is(after, io.EOF) {
			err = errors.New("something follows the document")
		}
	}
	switch {
	case err != nil && len(body) == readLimit:
		return failure(ReasonTooLong, fmt.Sprintf("the document does not end in the first %d bytes", readLimit)), false
	case err != nil:
		return failure(ReasonMalformed, "not JSON: "+quoted(body)), false
	}
	for _, path := range paths {
		got, there := lookUp(document, path)
		switch {
		case !there:
			return failure(ReasonBody, shorten(path)+" is missing"), false
		case !equalJSON(got, want[path]):
			text, _ := json.Marshal(got) // a decoded value can be encoded
			return failure(ReasonBody, shorten(path)+" is "+shorten(string(text))), false
		}
	}
	return Result{}, true
}

// lookUp returns the value at a path. The path consists of field names and list indices; indices start at 0.
func lookUp(document any, path string) (any, bool) {
	for name := range strings.SplitSeq(path, ".") {
		switch at := document.(type) {
		case map[string]any:
			var there bool
			if document, there = at[name]; !there {
				return nil, false
			}
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(at) {
				return nil, false
			}
			document = at[i]
		default:
			return nil, false
		}
	}
	return document, true
}

func equalJSON(got, want any) bool {
	if number, ok := got.(json.Number); ok {
		value, err := number.Float64()
		return err == nil && value == want
	}
	return got == want // want is never a list or a table, so this cannot panic
}
