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
	names := strings.Split(path, ".")
	if slices.Contains(names, "") {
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
	document, err := decodeDocument(body)
	switch {
	case err != nil && len(body) == readLimit:
		detail := fmt.Sprintf("the document does not end in the first %d bytes", readLimit)
		return failure(ReasonTooLong, detail), false
	case err != nil:
		return failure(ReasonMalformed, "not JSON: "+quoted(body)), false
	}

	for _, path := range paths {
		got, found := lookUp(document, path)
		switch {
		case !found:
			return failure(ReasonBody, shorten(path)+" is missing"), false
		case !equalJSON(got, want[path]):
			text, _ := json.Marshal(got) // a decoded value can be encoded
			detail := shorten(path) + " is " + shorten(string(text))
			return failure(ReasonBody, detail), false
		}
	}
	return Result{}, true
}

// decodeDocument decodes a body that consists of exactly one JSON value.
func decodeDocument(body []byte) (any, error) {
	d := json.NewDecoder(bytes.NewReader(body))
	d.UseNumber()
	var document any
	if err := d.Decode(&document); err != nil {
		return nil, err
	}
	if _, err := d.Token(); !errors.Is(err, io.EOF) {
		return nil, errors.New("something follows the document")
	}
	return document, nil
}

// lookUp returns the value at a path. The path consists of field names and list indices; indices start at 0.
func lookUp(document any, path string) (any, bool) {
	for name := range strings.SplitSeq(path, ".") {
		switch parent := document.(type) {
		case map[string]any:
			field, found := parent[name]
			if !found {
				return nil, false
			}
			document = field
		case []any:
			i, err := strconv.Atoi(name)
			if err != nil || i < 0 || i >= len(parent) {
				return nil, false
			}
			document = parent[i]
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
