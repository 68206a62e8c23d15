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

	port := server.Listener.Addr().(*net.TCPAddr).Port
	check := fmt.Sprintf(`
[service.real.check]
type = "tls"
address = "127.0.0.1"
port = %d
skip_verify = true
`, port)
	path := writeConfig(t, router+service+check)
	status, stdout, stderr := haldir("check", "--probe", "-c", path, "--node", "lvs1")
	if status != exitDone {
		t.Errorf("status %d, output:\n%s%s", status, stdout, stderr)
	}
}
