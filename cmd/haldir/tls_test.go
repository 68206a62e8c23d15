package main

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"fmt"
	"math/big"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Go refuses such certificates unless the main package allows them. go.mod must not do that, because go install
// ignores it.
func TestCheckAcceptsCertificateWithNegativeSerialNumber(t *testing.T) {
	public, private, err := ed25519.GenerateKey(nil)
	testenv.Must(t, err)
	template := &x509.Certificate{SerialNumber: big.NewInt(0x7f1234)}
	der, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	testenv.Must(t, err)
	serialAt := bytes.Index(der, template.SerialNumber.Bytes())
	der[serialAt] = 0x81 // sets the sign bit, because Go does not create a negative number
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	certificates := []tls.Certificate{{Certificate: [][]byte{der}, PrivateKey: private}}
	server.Listener = tls.NewListener(server.Listener, &tls.Config{Certificates: certificates})
	server.Start()
	defer server.Close()
	probeTLS(t, server)
}

// Go prefers P-384 unless the main package says otherwise, and that costs a server several times as much as X25519.
func TestCheckPrefersX25519ToP384(t *testing.T) {
	server := httptest.NewUnstartedServer(http.NotFoundHandler())
	server.TLS = &tls.Config{GetConfigForClient: func(hello *tls.ClientHelloInfo) (*tls.Config, error) {
		cheap := slices.Index(hello.SupportedCurves, tls.X25519)
		if cheap < 0 || cheap > slices.Index(hello.SupportedCurves, tls.CurveP384) {
			t.Errorf("the check offers %v, want X25519 before P-384", hello.SupportedCurves)
		}
		return nil, nil
	}}
	server.StartTLS()
	defer server.Close()
	probeTLS(t, server)
}

// probeTLS runs haldir check --probe with a tls check that the server must pass.
func probeTLS(t *testing.T, server *httptest.Server) {
	t.Helper()
	port := server.Listener.Addr().(*net.TCPAddr).Port
	config := fmt.Sprintf(`
[[vrrp]]
name = "edge"
interface = "lo"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]

[[service]]
name = "web"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.11"
[service.real.check]
type = "tls"
address = "127.0.0.1"
port = %d
skip_verify = true
`, port)
	path := filepath.Join(t.TempDir(), "haldir.toml")
	testenv.Must(t, os.WriteFile(path, []byte(config), 0o600))
	var out bytes.Buffer
	if status := run([]string{"check", "--probe", "-c", path, "--node", "lvs1"}, &out, &out); status != 0 {
		t.Errorf("status %d, output:\n%s", status, &out)
	}
}
