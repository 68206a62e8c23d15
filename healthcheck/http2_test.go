package healthcheck

import (
	"net"
	"net/http"
	"testing"
)

// The result must not depend on whether the client sends its request before the server closes.
func TestAConnectionThatEndsBeforeTheRequestWasClosedByTheServer(t *testing.T) {
	address := serveTCP(t, halfClosed)
	socket, err := net.Dial("tcp", address.String())
	if err != nil {
		t.Fatal(err)
	}
	conn, err := http2Transport(socket).NewClientConn(t.Context(), "http", address.String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	ended := make(chan struct{}, 1)
	conn.SetStateHook(func(conn *http.ClientConn) {
		if conn.Err() != nil {
			select {
			case ended <- struct{}{}:
			default:
			}
		}
	})
	<-ended
	request, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address.String(), nil)
	if err != nil {
		t.Fatal(err)
	}
	response, err := conn.RoundTrip(request)
	if err == nil {
		_ = response.Body.Close()
		t.Fatal("a response on a connection that has ended")
	}
	wantResult(t, http2Result(t.Context(), err), Fail, ReasonClosed, "")
}
