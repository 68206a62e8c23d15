// This is the setting of cmd/haldir, for TestTLSOfAnOldServer.
//go:debug x509negativeserial=1

package healthcheck

import (
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// The server has a certificate with a negative serial number, and supports only RSA key exchange.
func TestTLSOfAnOldServer(t *testing.T) {
	requireProgram(t, "nginx")
	address := freePort(t)
	folder := t.TempDir()
	runProgram(t, "openssl", "req", "-x509", "-newkey", "rsa:2048", "-nodes", "-subj", "/CN=old", "-set_serial", "-5",
		"-keyout", folder+"/key.pem", "-out", folder+"/cert.pem")
	config := fmt.Sprintf(`daemon off; master_process off; error_log stderr; pid %[1]s/pid;
events {}
http {
  access_log off;
  client_body_temp_path %[1]s; proxy_temp_path %[1]s; fastcgi_temp_path %[1]s; uwsgi_temp_path %[1]s; scgi_temp_path %[1]s;
  server {
    listen %[2]s ssl; ssl_certificate %[1]s/cert.pem; ssl_certificate_key %[1]s/key.pem;
    ssl_protocols TLSv1.2; ssl_ciphers AES128-GCM-SHA256;
  }
}
`, folder, address)
	serve(t, address, "nginx", "-e", "stderr", "-p", folder, "-c", writeFile(t, "nginx.conf", config))
	expect(t, TLSHandshake{SkipVerify: true}, address, Pass, ReasonConnected, "")
}

// HAProxy logs each connection, and how it ended.
func TestHAProxyLogsNoErrorOfAGoodCheck(t *testing.T) {
	requireProgram(t, "haproxy")
	now := time.Now()
	pair, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour), "www.example")
	folder := t.TempDir()
	writePair(t, folder, pair)
	var both []byte
	for _, name := range []string{"cert.pem", "key.pem"} {
		text, err := os.ReadFile(filepath.Join(folder, name))
		if err != nil {
			t.Fatal(err)
		}
		both = append(both, text...)
	}
	secure := freePort(t)
	plain := freePort(t)
	pairFile := writeFile(t, "pair.pem", string(both))
	backend := serveTCP(t, silent)
	config := fmt.Sprintf(`global
  log stdout format raw local0
defaults
  log global
  mode tcp
  option tcplog
  timeout connect 1s
  timeout client 10s
  timeout server 10s
frontend secure
  bind %s ssl crt %s
  default_backend nobody
frontend plain
  mode http
  option httplog
  bind %s
  http-request return status 200
backend nobody
  server one %s
`, secure, pairFile, plain, backend)
	said := serve(t, secure, "haproxy", "-db", "-f", writeFile(t, "haproxy.cfg", config))
	text := said.during(t, "/marker", func() {
		for range 10 {
			for _, address := range []netip.AddrPort{secure, plain} {
				expect(t, TCP{}, address, Pass, ReasonConnected, "")
			}
			expect(t, TLSHandshake{SkipVerify: true}, secure, Pass, ReasonConnected, "")
			expect(t, HTTP{}, plain, Pass, ReasonAnswered, "")
		}
		<-time.After(10 * time.Millisecond)
		expect(t, HTTP{Path: "/marker"}, plain, Pass, ReasonAnswered, "")
	})
	t.Log(text)
	if strings.Contains(text, "SSL handshake failure") || strings.Contains(text, "BADREQ") {
		t.Errorf("HAProxy logs errors:\n%s", text)
	}
}
