package healthcheck

import (
	"crypto/x509"
	"fmt"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"
)

// startPostfix runs a server with these services, in the format of master.cf. {address} in them is replaced by
// the server's address.
func startPostfix(t *testing.T, services, settings string) (address netip.AddrPort, ca *x509.Certificate) {
	requireProgram(t, "postfix")
	address = freePort(t)
	folder := t.TempDir()
	now := time.Now()
	server, ca := certificate(t, now.Add(-time.Hour), now.Add(30*24*time.Hour), "mail.example")
	writePair(t, folder, server)
	queue := filepath.Join(folder, "queue")
	data := filepath.Join(folder, "data")
	for _, dir := range []string{queue, data} {
		if err := os.Mkdir(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	// Postfix processes do not run as root, and must be able to enter the directories above the queue.
	for dir := folder; dir != os.TempDir(); dir = filepath.Dir(dir) {
		if err := os.Chmod(dir, 0o755); err != nil {
			t.Fatal(err)
		}
	}
	runProgram(t, "chown", "postfix", data)
	commonSettings := fmt.Sprintf(`compatibility_level = 3.6
queue_directory = %s
data_directory = %s
myhostname = mail.example
mynetworks = 127.0.0.0/8
inet_protocols = ipv4
maillog_file = /dev/stdout
smtpd_tls_security_level = may
smtpd_tls_cert_file = %[3]s/cert.pem
smtpd_tls_key_file = %[3]s/key.pem
`, queue, data, folder)
	const commonServices = `
cleanup unix n - n - 0 cleanup
rewrite unix - - n - - trivial-rewrite
tlsmgr unix - - n 1000? 1 tlsmgr
anvil unix - - n - 1 anvil
proxymap unix - - n - - proxymap
postlog unix-dgram n - n - 1 postlogd
`
	services = strings.ReplaceAll(services, "{address}", address.String())
	files := map[string]string{
		"main.cf":   commonSettings + settings,
		"master.cf": services + commonServices,
	}
	for name, text := range files {
		if err := os.WriteFile(filepath.Join(folder, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	serve(t, address, "postfix", "-c", folder, "start-fg")
	// Postfix leaves the process group of the test, so stop it with its own command.
	t.Cleanup(func() { runProgram(t, "postfix", "-c", folder, "abort") })
	return address, ca
}

func TestSMTPAgainstPostfix(t *testing.T) {
	address, ca := startPostfix(t, "{address} inet n - n - - smtpd", "")
	expect(t, SMTP{}, address, Pass, ReasonAnswered, "")
	trust := TLS{CA: writeCA(t, ca), SNI: "mail.example", ExpiryWarning: Span(time.Hour)}
	expect(t, SMTP{StartTLS: true, TLS: trust}, address, Pass, ReasonAnswered, "")
	expect(t, SMTP{StartTLS: true}, address, Fail, ReasonCertificate, "")
}

// postscreen delays unknown clients for longer than the timeout of a check. After the first check it
// knows this client.
func TestAnMXBehindPostscreenPasses(t *testing.T) {
	const services = "{address} inet n - n - 1 postscreen\n" +
		"smtpd pass - - n - - smtpd"
	const settings = "postscreen_access_list =\n" +
		"postscreen_greet_action = enforce\n" +
		"postscreen_greet_wait = 8s\n"
	address, _ := startPostfix(t, services, settings)
	first := probe(t, SMTP{}, address, 5*time.Second)
	wantResult(t, first, Pass, ReasonAnswered, "delays unknown clients")
	deadline := time.After(time.Minute)
	for {
		r := probe(t, SMTP{}, address, 5*time.Second)
		wantResult(t, r, Pass, ReasonAnswered, "")
		if !r.Warning {
			return
		}
		select {
		case <-deadline:
			t.Fatal("the server never gets to know the checks")
		default:
		}
	}
}
