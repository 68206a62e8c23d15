package api

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestUrgentRequestIsAnsweredByABusyServer(t *testing.T) {
	answerOK := http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})
	c := &clients{urgent: []string{"/master/"}, handler: answerOK}
	for range MaxRequests {
		c.begin(&net.TCPConn{})
	}
	tests := map[string]int{
		"/master/edge": http.StatusOK,
		"/status":      http.StatusServiceUnavailable,
	}
	for path, want := range tests {
		answer := httptest.NewRecorder()
		c.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if answer.Code != want {
			t.Errorf("%s: status %d, want %d", path, answer.Code, want)
		}
	}
}
