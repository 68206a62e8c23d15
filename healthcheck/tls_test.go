package healthcheck

import (
	"crypto/ecdsa"
	"crypto/elliptic"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"crypto/x509/pkix"
	"encoding/pem"
	"math/big"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"time"
)

// certificate returns a self-signed certificate. names may include an address.
func certificate(t testing.TB, from, to time.Time, names ...string) (tls.Certificate, *x509.Certificate) {
	t.Helper()
	key, err := ecdsa.GenerateKey(elliptic.P256(), rand.Reader)
	if err != nil {
		t.Fatal(err)
	}
	template := &x509.Certificate{
		SerialNumber:          big.NewInt(1),
		Subject:               pkix.Name{CommonName: "test"},
		NotBefore:             from,
		NotAfter:              to,
		IsCA:                  true,
		BasicConstraintsValid: true,
	}
	for _, name := range names {
		if ip := net.ParseIP(name); ip != nil {
			template.IPAddresses = append(template.IPAddresses, ip)
		} else {
			template.DNSNames = append(template.DNSNames, name)
		}
	}
	raw, err := x509.CreateCertificate(rand.Reader, template, template, key.Public(), key)
	if err != nil {
		t.Fatal(err)
	}
	parsed, err := x509.ParseCertificate(raw)
	if err != nil {
		t.Fatal(err)
	}
	return tls.Certificate{Certificate: [][]byte{raw}, PrivateKey: key}, parsed
}

// serveTLS starts a server that only completes TLS handshakes.
func serveTLS(t testing.TB, config *tls.Config) netip.AddrPort {
	return serveTCP(t, func(conn *net.TCPConn) {
		secure := tls.Server(conn, config)
		if err := secure.Handshake(); err == nil {
			awaitClose(conn)
		}
	})
}

func TestTLSCertificates(t *testing.T) {
	const day = 24 * time.Hour
	now := time.Now()
	good, goodCA := certificate(t, now.Add(-day), now.Add(10*day), "a.example", "127.0.0.1")
	named, namedCA := certificate(t, now.Add(-day), now.Add(10*day), "a.example")
	ended, endedCA := certificate(t, now.Add(-2*day), now.Add(-day), "127.0.0.1")
	early, earlyCA := certificate(t, now.Add(day), now.Add(2*day), "127.0.0.1")
	tests := []struct {
		name    string
		server  tls.Certificate
		spec    TLSHandshake
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "its address",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, goodCA)}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:    "its name",
			server:  named,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, namedCA), SNI: "a.example"}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:    "another name",
			server:  named,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, namedCA), SNI: "b.example"}},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "not b.example",
		},
		{
			name:    "not its address",
			server:  named,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, namedCA)}},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "127.0.0.1",
		},
		{
			name:    "unknown authority",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, namedCA)}},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "unknown authority",
		},
		{
			name:    "the system's authorities",
			server:  good,
			spec:    TLSHandshake{},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "unknown authority",
		},
		{
			name:    "anything",
			server:  ended,
			spec:    TLSHandshake{TLS: TLS{SkipVerify: true}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:    "ended",
			server:  ended,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, endedCA)}},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "expired",
		},
		{
			name:    "not yet valid",
			server:  early,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, earlyCA)}},
			outcome: Fail,
			reason:  ReasonCertificate,
			detail:  "not yet valid",
		},
		{
			name:    "warning",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, goodCA), ExpiryWarning: Span(11 * day)}},
			outcome: Pass,
			reason:  ReasonExpires,
			detail:  "in 2",
		},
		{
			name:    "no warning yet",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: writeCA(t, goodCA), ExpiryWarning: Span(9 * day)}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:   "failure",
			server: good,
			spec: TLSHandshake{TLS: TLS{
				CA:            writeCA(t, goodCA),
				ExpiryWarning: Span(12 * day),
				ExpiryFailure: Span(11 * day),
			}},
			outcome: Fail,
			reason:  ReasonExpires,
			detail:  "in 2",
		},
		{
			name:    "ended, unverified, with a margin",
			server:  ended,
			spec:    TLSHandshake{TLS: TLS{SkipVerify: true, ExpiryFailure: 1}},
			outcome: Fail,
			reason:  ReasonExpires,
			detail:  "it expired at",
		},
		{
			name:    "no authorities",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: "/does/not/exist"}},
			outcome: Inconclusive,
			reason:  ReasonCannot,
			detail:  "no such file",
		},
		{
			name:    "authorities of another kind",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: "/dev/zero"}},
			outcome: Inconclusive,
			reason:  ReasonCannot,
			detail:  "not a file",
		},
		{
			name:    "authorities without a certificate",
			server:  good,
			spec:    TLSHandshake{TLS: TLS{CA: "/etc/passwd"}},
			outcome: Inconclusive,
			reason:  ReasonCannot,
			detail:  "no certificate",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			address := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{tt.server}})
			expect(t, tt.spec, address, tt.outcome, tt.reason, tt.detail)
		})
	}
}

// A check through the virtual address accepts a certificate for either the virtual address or the server's
// own address.
func TestTLSThroughTheVirtualAddress(t *testing.T) {
	now := time.Now()
	tests := map[string]Outcome{"127.0.0.1": Pass, "192.0.2.11": Pass, "192.0.2.12": Fail}
	for names, outcome := range tests {
		server, ca := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), names)
		trust := TLS{CA: writeCA(t, ca)}
		check, err := TLSHandshake{TLS: trust}.checker()
		if err != nil {
			t.Fatal(err)
		}
		address := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server}})
		ctx, cancel := timeoutContext(t, patient)
		target := Target{Address: address, Real: netip.MustParseAddrPort("192.0.2.11:443")}
		got := check(ctx, now, target)
		cancel()
		if got.Outcome != outcome {
			t.Errorf("a certificate for %s: %+v, want outcome %v", names, got, outcome)
		}
	}
}

func TestTLSReloadsChangedAuthorities(t *testing.T) {
	now := time.Now()
	server, ca := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	_, other := certificate(t, now.Add(-time.Hour), now.Add(2*time.Hour), "127.0.0.1")
	address := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server}})
	path := writeCA(t, other)
	check, err := TLSHandshake{CA: path}.checker()
	if err != nil {
		t.Fatal(err)
	}
	once := func() Result { return check(t.Context(), time.Now(), Target{Address: address}) }
	wantResult(t, once(), Fail, ReasonCertificate, "unknown authority")
	text, err := os.ReadFile(writeCA(t, ca))
	if err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(path, text, 0o644); err != nil {
		t.Fatal(err)
	}
	if err := os.Chtimes(path, now, now.Add(time.Minute)); err != nil {
		t.Fatal(err)
	}
	wantResult(t, once(), Pass, ReasonConnected, "")
}

func TestTLSShowsItsOwnCertificate(t *testing.T) {
	now := time.Now()
	server, ca := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	own, ownCA := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "check")
	foreign, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "check")
	clients := x509.NewCertPool()
	clients.AddCert(ownCA)
	// In TLS 1.3 the handshake ends with the client, which does not learn that the server rejects its
	// certificate. So use TLS 1.2.
	address := serveTLS(t, &tls.Config{
		Certificates: []tls.Certificate{server},
		ClientAuth:   tls.RequireAndVerifyClientCert,
		ClientCAs:    clients,
		MaxVersion:   tls.VersionTLS12,
	})
	folder := t.TempDir()
	pair := TLS{
		CA:          writeCA(t, ca),
		Certificate: filepath.Join(folder, "cert.pem"),
		Key:         filepath.Join(folder, "key.pem"),
	}
	check, err := TLSHandshake{TLS: pair}.checker()
	if err != nil {
		t.Fatal(err)
	}
	once := func() Result { return check(t.Context(), time.Now(), Target{Address: address}) }
	wantResult(t, once(), Inconclusive, ReasonCannot, "own certificate")
	writePair(t, folder, own)
	wantResult(t, once(), Pass, ReasonConnected, "")
	writePair(t, folder, foreign)
	later := now.Add(time.Minute)
	for _, name := range []string{"cert.pem", "key.pem"} {
		if err := os.Chtimes(filepath.Join(folder, name), later, later); err != nil {
			t.Fatal(err)
		}
	}
	wantResult(t, once(), Fail, ReasonTLS, "")
	if err := os.WriteFile(pair.Key, []byte("no key"), 0o600); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the second attempt must fail too
		wantResult(t, once(), Inconclusive, ReasonCannot, "with key")
	}
	expect(t, TLSHandshake{CA: pair.CA}, address, Fail, ReasonTLS, "the server")

	both := filepath.Join(folder, "both.pem")
	writePair(t, folder, own)
	var text []byte
	for _, name := range []string{"cert.pem", "key.pem"} {
		part, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		text = append(text, part...)
	}
	if err := os.WriteFile(both, text, 0o600); err != nil {
		t.Fatal(err)
	}
	expect(t, TLSHandshake{CA: pair.CA, Certificate: both}, address, Pass, ReasonConnected, "")
	invalid := []TLS{
		{Key: "/k"},
		{Certificate: "c"},
		{Certificate: "/c", Key: "k"},
	}
	for _, bad := range invalid {
		options := Encode(TLSHandshake{TLS: bad})
		if err := options.Validate("tls"); err == nil {
			t.Errorf("%+v is accepted", bad)
		}
	}
}

func TestHTTPSReportsMissingClientCertificate(t *testing.T) {
	now := time.Now()
	server, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	address := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server}, ClientAuth: tls.RequireAnyClientCert})
	expect(t, HTTPS{SkipVerify: true}, address, Fail, ReasonTLS, "certificate required")
}

func TestTLSVersionsAndProtocols(t *testing.T) {
	now := time.Now()
	server, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "127.0.0.1")
	tests := []struct {
		name    string
		server  *tls.Config
		spec    TLSHandshake
		outcome Outcome
		reason  Reason
		detail  string
	}{
		{
			name:    "old server",
			server:  &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS11},
			spec:    TLSHandshake{},
			outcome: Fail,
			reason:  ReasonTLS,
			detail:  "version",
		},
		{
			name:    "old server is good enough",
			server:  &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10},
			spec:    TLSHandshake{TLS: TLS{MinVersion: "1.0"}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:    "1.1 wanted, 1.0 there",
			server:  &tls.Config{MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10},
			spec:    TLSHandshake{TLS: TLS{MinVersion: "1.1"}},
			outcome: Fail,
			reason:  ReasonTLS,
			detail:  "version",
		},
		{
			name:    "1.3 wanted, 1.2 there",
			server:  &tls.Config{MaxVersion: tls.VersionTLS12},
			spec:    TLSHandshake{TLS: TLS{MinVersion: "1.3"}},
			outcome: Fail,
			reason:  ReasonTLS,
			detail:  "version",
		},
		{
			name:    "protocol",
			server:  &tls.Config{NextProtos: []string{"h2"}},
			spec:    TLSHandshake{ALPN: []string{"imap", "h2"}},
			outcome: Pass,
			reason:  ReasonConnected,
		},
		{
			name:    "no common protocol",
			server:  &tls.Config{NextProtos: []string{"h2"}},
			spec:    TLSHandshake{ALPN: []string{"imap"}},
			outcome: Fail,
			reason:  ReasonTLS,
			detail:  "no application protocol",
		},
		{
			name:    "no protocol at all",
			server:  &tls.Config{},
			spec:    TLSHandshake{ALPN: []string{"imap"}},
			outcome: Fail,
			reason:  ReasonUnexpected,
			detail:  "no application protocol",
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			tt.server.Certificates = []tls.Certificate{server}
			tt.spec.SkipVerify = true
			address := serveTLS(t, tt.server)
			expect(t, tt.spec, address, tt.outcome, tt.reason, tt.detail)
		})
	}
}

func TestTLSSurvivesHostileServers(t *testing.T) {
	testHostileServers(t, TLSHandshake{})
	mailServer := serveTCP(t, saysThenCloses("220 mail.example ESMTP\r\n"))
	expect(t, TLSHandshake{}, mailServer, Fail, ReasonMalformed, "not TLS")
	endlessHello := serveTCP(t, floods("\x16\x03\x03\x40\x00\x02\xff\xff\xff", "x"))
	expect(t, TLSHandshake{}, endlessHello, Fail, ReasonTLS, "")
}

// writePair writes cert.pem and key.pem into folder.
func writePair(t *testing.T, folder string, pair tls.Certificate) {
	t.Helper()
	key, err := x509.MarshalPKCS8PrivateKey(pair.PrivateKey)
	if err != nil {
		t.Fatal(err)
	}
	blocks := map[string]*pem.Block{
		"cert.pem": {Type: "CERTIFICATE", Bytes: pair.Certificate[0]},
		"key.pem":  {Type: "PRIVATE KEY", Bytes: key},
	}
	for name, block := range blocks {
		path := filepath.Join(folder, name)
		if err := os.WriteFile(path, pem.EncodeToMemory(block), 0o600); err != nil {
			t.Fatal(err)
		}
	}
}
