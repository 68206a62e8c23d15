package healthcheck

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"testing"
)

// serveGRPC serves the gRPC health protocol without TLS.
func serveGRPC(t testing.TB, handler http.HandlerFunc) netip.AddrPort {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	var protocols http.Protocols
	protocols.SetUnencryptedHTTP2(true)
	server.Config.Protocols = &protocols
	server.Start()
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

// replies answers with a body, and with a gRPC status in the trailers.
func replies(body, status string) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		w.Header().Set("Trailer", "Grpc-Status")
		_, _ = io.WriteString(w, body)
		if status != "" {
			w.Header().Set("Grpc-Status", status)
		}
	}
}

// serving is a frame: no compression, a length of 2, and the field status (\x08) with the value SERVING (\x01).
const serving = "\x00\x00\x00\x00\x02\x08\x01"

func TestGRPCSendsTheRequestOfTheProtocol(t *testing.T) {
	const head = "HTTP/2.0 POST /grpc.health.v1.Health/Check application/grpc trailers "
	var got string
	address := serveGRPC(t, func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		got = fmt.Sprintf("%s %s %s %s %s %x",
			r.Proto, r.Method, r.URL.Path, r.Header.Get("Content-Type"), r.Header.Get("Te"), body)
		replies(serving, "0").ServeHTTP(w, r)
	})
	expect(t, GRPC{Service: "abc"}, address, Pass, ReasonAnswered, "SERVING")
	if want := head + "00000000050a03616263"; got != want {
		t.Errorf("the server saw %s, want %s", got, want)
	}
	expect(t, GRPC{}, address, Pass, ReasonAnswered, "SERVING")
	if want := head + "0000000000"; got != want {
		t.Errorf("the server saw %s, want %s", got, want)
	}
}

func TestGRPCAnswers(t *testing.T) {
	plainText := func(w http.ResponseWriter, _ *http.Request) { fmt.Fprint(w, "hello") }
	errorPage := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(404) }
	silence := func(_ http.ResponseWriter, r *http.Request) { <-r.Context().Done() }
	flood := func(w http.ResponseWriter, r *http.Request) {
		w.Header().Set("Content-Type", "application/grpc")
		for r.Context().Err() == nil {
			if _, err := io.WriteString(w, serving); err != nil {
				return
			}
		}
	}
	tests := []struct {
		name    string
		handler http.HandlerFunc
		reason  Reason
		detail  string
	}{
		{"not serving", replies("\x00\x00\x00\x00\x02\x08\x02", "0"), ReasonUnexpected, "NOT_SERVING"},
		{"default status", replies("\x00\x00\x00\x00\x00", "0"), ReasonUnexpected, "status of service 0"},
		{"unknown service", replies("", "5"), ReasonUnexpected, "does not know the service"},
		{"no health checks", replies("", "12"), ReasonUnexpected, "does not offer"},
		{"another status", replies("", "14"), ReasonUnexpected, "gRPC status 14"},
		{"no status", replies(serving, ""), ReasonMalformed, "no gRPC status"},
		{"no body", replies("", "0"), ReasonMalformed, "cut short"},
		{"cut short", replies(serving[:6], "0"), ReasonMalformed, "cut short"},
		{"compressed", replies("\x01\x00\x00\x00\x02\x08\x01", "0"), ReasonMalformed, "compressed"},
		{"malformed", replies("\x00\x00\x00\x00\x02\x08\xff", "0"), ReasonMalformed, "malformed"},
		{"not gRPC", plainText, ReasonMalformed, "not gRPC"},
		{"error page", errorPage, ReasonStatus, "404"},
		{"flood", flood, ReasonTooLong, ""},
		{"silence", silence, ReasonTimeout, "the answer"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, GRPC{}, serveGRPC(t, tt.handler), Fail, tt.reason, tt.detail)
		})
	}
}

func TestGRPCSurvivesHostileServers(t *testing.T) {
	testHostileServers(t, GRPC{})
	testHostileServers(t, GRPCS{SkipVerify: true})
}

func TestGRPCOverTLS(t *testing.T) {
	address, ca := serveHTTPS(t, withHTTP2, replies(serving, "0"))
	expect(t, GRPCS{CA: ca}, address, Pass, ReasonAnswered, "SERVING")
	expect(t, GRPCS{}, address, Fail, ReasonCertificate, "")
}

func FuzzHealth(f *testing.F) {
	f.Add([]byte(serving))
	f.Add([]byte("\x00\x00\x00\x00\x0a\x12\x02ab\x09xxxxxxxx"))
	f.Fuzz(func(t *testing.T, body []byte) {
		if _, err := parseHealth(body); err == nil && len(body) < 5 {
			t.Errorf("%x has no frame and no error", body)
		}
	})
}
