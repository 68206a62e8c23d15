package notify

import (
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
)

func TestAnUnknownCAGetsTheAdviceToUpgrade(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	err := Post(t.Context(), server.URL, nil)
	if err == nil || !strings.Contains(err.Error(), "run haldir upgrade") {
		t.Errorf("with an unknown CA, the error is %v", err)
	}
	server.Close()
	err = Post(t.Context(), server.URL, nil)
	if err == nil || strings.Contains(err.Error(), "upgrade") {
		t.Errorf("with a closed port, the error is %v", err)
	}
}
