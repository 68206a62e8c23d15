package web

import (
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestPageAnswersOnlyToItsOwnNames(t *testing.T) {
	names := func() []string { return []string{"lvs1"} }
	answerOK := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	handler := OnlyFor(names, answerOK)
	tests := map[string]bool{
		"127.0.0.1:9512/status":   true,
		"[::1]:9512/":             true,
		"localhost/events":        true,
		"LVS1.:9512/":             true,
		"example.org/metrics":     true,
		"example.org/master/edge": true,
		"example.org:9512/status": false,
		"lvs1.example.org/":       false,
	}
	for target, want := range tests {
		answer := httptest.NewRecorder()
		request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+target, nil)
		handler.ServeHTTP(answer, request)
		answered := answer.Code == http.StatusOK
		if answered != want {
			t.Errorf("%s: status %d", target, answer.Code)
		}
	}
}
