package supervisor

import (
	"encoding/json"
	"reflect"
	"testing"
)

func TestMessageIsParsedLikeJSON(t *testing.T) {
	texts := []string{
		`{"kind":"a","body":{"kind":"b","body":[1]}}`,
		`{"kind":"a","body":null}`,
		`{"kind":"a\u0026","body":1}`,
		`{"kind":"a","new":"b","body":1}`,
		`{"body":1,"kind":"a"}`,
		`{"kind":"a"}`,
		`{"kind":"a","body":1`,
		`nonsense`,
	}
	for _, text := range texts {
		var want Message
		wantErr := json.Unmarshal([]byte(text), &want)
		got, err := parseMessage([]byte(text))
		parsed := err == nil
		valid := wantErr == nil
		if parsed != valid || !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got %q, %v; want %q, %v", text, got, err, want, wantErr)
		}
	}
}
