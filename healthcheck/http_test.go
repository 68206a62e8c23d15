package healthcheck

import (
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// serveHTTP starts an HTTP server and returns its address.
func serveHTTP(t testing.TB, handler http.HandlerFunc) netip.AddrPort {
	t.Helper()
	server := httptest.NewServer(handler)
	t.Cleanup(server.Close)
	return netip.MustParseAddrPort(server.Listener.Addr().String())
}

func TestHTTPSendsTheConfiguredRequest(t *testing.T) {
	type request struct{ line, host, header, agent, body string }
	var got request
	address := serveHTTP(t, func(_ http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		line := r.Method + " " + r.RequestURI + " " + r.Proto
		got = request{line, r.Host, r.Header.Get("X-Key"), r.UserAgent(), string(body)}
	})
	spec := HTTP{
		Method:  "POST",
		Path:    "/a%2Fb?c=d",
		Host:    "www.example",
		Headers: map[string]string{"X-Key": "v"},
		Body:    "question",
	}
	for range 2 { // a checker is used repeatedly
		expect(t, spec, address, Pass, ReasonAnswered, "status 200")
		want := request{"POST /a%2Fb?c=d HTTP/1.1", "www.example", "v", "haldir", "question"}
		if got != want {
			t.Errorf("the server saw %+v, want %+v", got, want)
		}
	}
	expect(t, HTTP{}, address, Pass, ReasonAnswered, "status 200")
	defaults := request{line: "GET / HTTP/1.1", host: address.String(), agent: "haldir"}
	if got != defaults {
		t.Errorf("the server saw %+v, want %+v", got, defaults)
	}
}

func TestHTTPExpectations(t *testing.T) {
	followed := false
	address := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		switch r.URL.Path {
		case "/loop":
			http.Redirect(w, r, "/loop2", http.StatusFound)
		case "/loop2":
			followed = true
		case "/sick":
			w.WriteHeader(http.StatusServiceUnavailable)
		default:
			w.Header().Set("X-Role", "primary")
			fmt.Fprint(w, "all is well")
		}
	})
	status := func(text string) (r StatusRange) {
		if err := r.UnmarshalText([]byte(text)); err != nil {
			t.Fatal(err)
		}
		return r
	}
	tests := []struct {
		name    string
		spec    HTTP
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "status",
			spec:    HTTP{},
			outcome: Pass,
			reason:  ReasonAnswered,
			detail:  "status 200",
		},
		{
			name:    "other status",
			spec:    HTTP{Path: "/sick"},
			outcome: Fail,
			reason:  ReasonStatus,
			detail:  "status 503",
		},
		{
			name: "status wanted",
			spec: HTTP{
				Path:   "/sick",
				Expect: HTTPExpect{Status: []StatusRange{status("200"), status("500-599")}},
			},
			outcome: Pass,
			reason:  ReasonAnswered,
			detail:  "status 503",
		},
		{
			name:    "no redirect is followed",
			spec:    HTTP{Path: "/loop"},
			outcome: Fail,
			reason:  ReasonStatus,
			detail:  "status 302 to /loop2",
		},
		{
			name:    "body",
			spec:    HTTP{Expect: HTTPExpect{Body: "is well"}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "other body",
			spec:    HTTP{Expect: HTTPExpect{Body: "is ill"}},
			outcome: Fail,
			reason:  ReasonBody,
			detail:  `not in 11 bytes: "all is well"`,
		},
		{
			name:    "body by regexp",
			spec:    HTTP{Expect: HTTPExpect{BodyRegexp: "^all .* well$"}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "other body by regexp",
			spec:    HTTP{Expect: HTTPExpect{BodyRegexp: "^well"}},
			outcome: Fail,
			reason:  ReasonBody,
		},
		{
			name:    "header",
			spec:    HTTP{Expect: HTTPExpect{Headers: map[string]string{"x-role": "primary"}}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "header with any value",
			spec:    HTTP{Expect: HTTPExpect{Headers: map[string]string{"X-Role": ""}}},
			outcome: Pass,
			reason:  ReasonAnswered,
		},
		{
			name:    "header with another value",
			spec:    HTTP{Expect: HTTPExpect{Headers: map[string]string{"X-Role": "replica"}}},
			outcome: Fail,
			reason:  ReasonHeader,
			detail:  `X-Role: "primary"`,
		},
		{
			name:    "header missing",
			spec:    HTTP{Expect: HTTPExpect{Headers: map[string]string{"X-Other": ""}}},
			outcome: Fail,
			reason:  ReasonHeader,
			detail:  "X-Other is missing",
		},
		{
			name:    "head",
			spec:    HTTP{Method: "HEAD"},
			outcome: Pass,
			reason:  ReasonAnswered,
			detail:  "status 200",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, tt.spec, address, tt.outcome, tt.reason, tt.detail)
		})
	}
	if followed {
		t.Error("the redirect was followed")
	}
}

func TestHTTPSurvivesHostileServers(t *testing.T) {
	testHostileServers(t, HTTP{})
	body := HTTP{Expect: HTTPExpect{Body: "needle"}}
	tinyChunk := "1;" + strings.Repeat("x", 60) + "\r\na\r\n" // a long extension, and one byte of data
	tests := []struct {
		name   string
		manner manner
		spec   HTTP
		reason Reason
		detail string
	}{
		{
			name:   "not HTTP",
			manner: saysThenCloses("SSH-2.0-OpenSSH\r\n"),
			spec:   HTTP{},
			reason: ReasonMalformed,
			detail: "malformed HTTP",
		},
		{
			name:   "truncated header",
			manner: saysThenCloses("HTTP/1.1 200 OK\r\nX-A: b"),
			spec:   HTTP{},
			reason: ReasonMalformed,
			detail: "EOF",
		},
		{
			name:   "bad status",
			manner: saysThenCloses("HTTP/1.1 2000 OK\r\n\r\n"),
			spec:   HTTP{},
			reason: ReasonMalformed,
			detail: "status code",
		},
		{
			name:   "header without an end",
			manner: floods("HTTP/1.1 200 OK\r\nX-A: ", "a"),
			spec:   HTTP{},
			reason: ReasonTooLong,
			detail: "longer than",
		},
		{
			name:   "endless headers",
			manner: floods("HTTP/1.1 200 OK\r\n", "X-A: b\r\n"),
			spec:   HTTP{},
			reason: ReasonTooLong,
			detail: "longer than",
		},
		{
			name:   "dripping header",
			manner: drips("HTTP/1.1 200 OK\r\nX-A: " + strings.Repeat("a", 1000)),
			spec:   HTTP{},
			reason: ReasonTimeout,
			detail: "the answer",
		},
		{
			name:   "interim answers",
			manner: floods("", "HTTP/1.1 100 Continue\r\n\r\n"),
			spec:   HTTP{},
			reason: ReasonTooLong,
			detail: "interim",
		},
		{
			name:   "endless body",
			manner: floods("HTTP/1.1 200 OK\r\n\r\n", "hay"),
			spec:   body,
			reason: ReasonBody,
			detail: "not in the first 65536 bytes",
		},
		{
			name:   "huge length",
			manner: floods("HTTP/1.1 200 OK\r\nContent-Length: 9000000000000000000\r\n\r\n", "hay"),
			spec:   body,
			reason: ReasonBody,
			detail: "not in the first",
		},
		{
			name:   "endless tiny chunks",
			manner: floods("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\n", tinyChunk),
			spec:   body,
			reason: ReasonMalformed,
			detail: "non-data",
		},
		{
			name:   "bad chunk",
			manner: saysThenCloses("HTTP/1.1 200 OK\r\nTransfer-Encoding: chunked\r\n\r\nzz\r\n"),
			spec:   body,
			reason: ReasonMalformed,
		},
		{
			name:   "body cut short",
			manner: saysThenCloses("HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\nneedle"),
			spec:   body,
			reason: ReasonClosed,
			detail: "end of the body",
		},
		{
			name:   "dripping body",
			manner: drips("HTTP/1.1 200 OK\r\n\r\n" + strings.Repeat("a", 1000)),
			spec:   body,
			reason: ReasonTimeout,
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			expect(t, tt.spec, serveTCP(t, tt.manner), Fail, tt.reason, tt.detail)
		})
	}
}

func TestHTTPFindsTheBodyInTheFirstPartOfAnEndlessOne(t *testing.T) {
	address := serveTCP(t, floods("HTTP/1.1 200 OK\r\n\r\nneedle", "hay"))
	expect(t, HTTP{Expect: HTTPExpect{Body: "needle"}}, address, Pass, ReasonAnswered, "")
}

func TestHTTPIgnoresProxiesOfTheEnvironment(t *testing.T) {
	t.Setenv("HTTP_PROXY", "http://"+refusing(t).String())
	address := serveHTTP(t, func(http.ResponseWriter, *http.Request) {})
	expect(t, HTTP{}, address, Pass, ReasonAnswered, "")
}

func TestHTTPRefusesOptionsThatCannotWork(t *testing.T) {
	tests := []struct {
		spec Spec
		want string
	}{
		{HTTP{Method: "GE T"}, "method"},
		{HTTP{Method: "CONNECT"}, "method"},
		{HTTP{Path: "x"}, "path"},
		{HTTP{Path: "//x"}, "path"},
		{HTTP{Path: "/a b\r\n"}, "path"},
		{HTTP{Host: "a b"}, "host"},
		{HTTP{Headers: map[string]string{"a b": ""}}, "header name"},
		{HTTP{Headers: map[string]string{"A": "b\r\nC: d"}}, "characters"},
		{HTTP{Headers: map[string]string{"host": "b"}}, "option host"},
		{HTTP{Headers: map[string]string{"content-length": "5"}}, "set by the check"},
		{HTTP{Expect: HTTPExpect{BodyRegexp: "("}}, "body_regexp"},
		{HTTP{Method: "HEAD", Expect: HTTPExpect{Body: "x"}}, "no body"},
		{HTTPS{MinVersion: "1.4"}, "min_version"},
		{HTTPS{CA: "ca.pem"}, "absolute"},
		{HTTPS{CA: "/ca.pem", SkipVerify: true}, "skip_verify"},
	}
	for _, tt := range tests {
		_, err := tt.spec.checker()
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%+v: error %v, want one with %q", tt.spec, err, tt.want)
		}
	}
}

// The values for the parameter http2 of serveHTTPS.
const (
	withHTTP2    = true
	withoutHTTP2 = false
)

// serveHTTPS starts an HTTPS server, and returns its address and a file with its CA certificate.
func serveHTTPS(t testing.TB, http2 bool, handler http.HandlerFunc) (netip.AddrPort, string) {
	t.Helper()
	server := httptest.NewUnstartedServer(handler)
	server.EnableHTTP2 = http2
	server.Config.ErrorLog = log.New(io.Discard, "", 0)
	server.StartTLS()
	t.Cleanup(server.Close)
	address := netip.MustParseAddrPort(server.Listener.Addr().String())
	return address, writeCA(t, server.Certificate())
}

func writeCA(t testing.TB, certificate *x509.Certificate) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "ca.pem")
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate.Raw})
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestHTTPSUsesConfiguredHTTPVersion(t *testing.T) {
	var proto, name string
	address, ca := serveHTTPS(t, withHTTP2, func(w http.ResponseWriter, r *http.Request) {
		proto = r.Proto
		name = r.TLS.ServerName
		fmt.Fprint(w, "well")
	})
	for _, http2 := range []bool{false, true} {
		spec := HTTPS{CA: ca, HTTP2: http2}
		spec.Host = "example.com" // it is in httptest's certificate
		spec.Expect.Body = "well"
		expect(t, spec, address, Pass, ReasonAnswered, "status 200")
		want := "HTTP/1.1"
		if http2 {
			want = "HTTP/2.0"
		}
		if proto != want || name != "example.com" {
			t.Errorf("the server saw %s for %q, want %s for example.com", proto, name, want)
		}
	}
	plain, plainCA := serveHTTPS(t, withoutHTTP2, func(http.ResponseWriter, *http.Request) {})
	expect(t, HTTPS{CA: plainCA, HTTP2: true}, plain, Fail, ReasonTLS, "protocol")
}

func TestHTTPSMargins(t *testing.T) {
	for _, http2 := range []bool{false, true} {
		address, ca := serveHTTPS(t, withHTTP2, func(w http.ResponseWriter, r *http.Request) { w.WriteHeader(204) })
		ever := Span(100 * 365 * 24 * time.Hour) // httptest's certificate expires in 2084
		warns := HTTPS{CA: ca, ExpiryWarning: ever, HTTP2: http2}
		expect(t, warns, address, Pass, ReasonExpires, "at 2084-")
		fails := HTTPS{CA: ca, ExpiryFailure: ever, HTTP2: http2}
		expect(t, fails, address, Fail, ReasonExpires, "at 2084-")
	}
}

func TestHTTPSSurvivesHostileServers(t *testing.T) {
	testHostileServers(t, HTTPS{})
	testHostileServers(t, HTTPS{HTTP2: true})
}

// The servers are hostile after the TLS handshake.
func TestHTTP2SurvivesHostileServers(t *testing.T) {
	server := httptest.NewUnstartedServer(nil) // only for its certificate
	server.StartTLS()
	server.Close()
	certificate := server.TLS.Certificates[0]
	const settings = "\x00\x00\x00\x04\x00\x00\x00\x00\x00"
	tests := []struct {
		name, head, body string
		reason           Reason
	}{
		{name: "silence", reason: ReasonTimeout},
		{name: "only settings", head: settings, reason: ReasonTimeout},
		{name: "endless settings", head: settings, body: settings},
		{name: "endless pings", head: settings, body: "\x00\x00\x08\x06\x00\x00\x00\x00\x0012345678"},
		{name: "not HTTP/2", head: "HTTP/1.1 200 OK\r\n\r\n"},
		{name: "huge frame", head: "\xff\xff\xff\x00\x00\x00\x00\x00\x01", body: "x"},
		{name: "endless header block", head: settings, body: "\x00\x00\x04\x09\x00\x00\x00\x00\x01abcd"},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			address := serveTCP(t, func(conn *net.TCPConn) {
				config := &tls.Config{Certificates: []tls.Certificate{certificate}, NextProtos: []string{"h2"}}
				secure := tls.Server(conn, config)
				go func() { _, _ = io.Copy(io.Discard, secure) }()
				_, err := io.WriteString(secure, tt.head)
				for err == nil && tt.body != "" {
					_, err = io.WriteString(secure, tt.body)
				}
				if err == nil {
					<-t.Context().Done()
				}
			})
			spec := HTTPS{SkipVerify: true, HTTP2: true}
			got := probe(t, spec, address, timeoutFor(tt.reason))
			wrongReason := tt.reason != "" && got.Reason != tt.reason
			if got.Outcome != Fail || wrongReason {
				t.Errorf("result = %+v, want a failure with reason %q", got, tt.reason)
			}
		})
	}
}

func BenchmarkHTTP(b *testing.B) {
	address := listen(b, func(conn *net.TCPConn) {
		_, _ = conn.Read(make([]byte, 4096))
		_, _ = io.WriteString(conn, "HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok")
		_ = conn.Close()
	})
	check, err := HTTP{Expect: HTTPExpect{Body: "ok"}}.checker()
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	for b.Loop() {
		r := check(b.Context(), time.Now(), Target{Address: address})
		if r.Outcome != Pass {
			b.Fatalf("result = %+v", r)
		}
	}
}
