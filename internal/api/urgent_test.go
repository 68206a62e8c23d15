package api

import (
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

func TestUrgentRequestIsAnsweredByABusyServer(t *testing.T) {
	c := &clients{urgent: []string{"/master/"}, handler: http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})}
	for range MaxRequests {
		c.begin(&net.TCPConn{})
	}
	for path, want := range map[string]int{"/master/edge": http.StatusOK, "/status": http.StatusServiceUnavailable} {
		answer := httptest.NewRecorder()
		c.ServeHTTP(answer, httptest.NewRequestWithContext(t.Context(), http.MethodGet, path, nil))
		if answer.Code != want {
			t.Errorf("%s: status %d, want %d", path, answer.Code, want)
		}
	}
}
