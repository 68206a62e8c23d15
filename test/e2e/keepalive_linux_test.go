package e2e

import (
	"crypto/x509"
	"encoding/pem"
	"fmt"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// slowerRouter begins a block whose longer interval keeps a busy machine from causing a takeover.
const slowerRouter = "[[vrrp]]\ninterval = \"500ms\""

// TestHAProxyRecipeLosesNoRequest follows the section "Keep-alive connections" of the manual, with the file of the
// quick start and the unit of HAProxy's package. In each handover, HAProxy must send all clients to the new master.
func TestHAProxyRecipeLosesNoRequest(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	const page = "docs/connections.md"
	adapt := strings.NewReplacer("web1 ", "lvs1 ", "web2 ", "lvs2 ", "[[vrrp]]", slowerRouter)
	config := adapt.Replace(blockWith(t, "README.md", "[[vrrp]]"))
	config += blockWith(t, page, "[vrrp.notify]")
	advice := blockWith(t, page, "# in the defaults")
	home := lan.writeProxyNode("lvs1", config, advice)
	first := lan.boot("lvs1", home)
	lan.awaitHolder("lvs1", "lvs2")
	second := lan.boot("lvs2", lan.writeProxyNode("lvs2", config, advice))

	handOver := func(what, from string, cause func()) {
		t.Helper()
		t.Log(what)
		to := peerOf[from]
		lan.awaitHolder(from, to)
		clients := lan.startKeepAliveClients()
		clients.await(from)
		cause()
		clients.await(to)
		clients.stop()
	}
	first.awaitStatus("lvs2 can take over")
	handOver("failover", "lvs1", func() { first.haldir("failover") })
	handOver("failback", "lvs2", func() { first.haldir("failback") })

	first.awaitStatus("lvs2 can take over")
	handOver("stop", "lvs1", func() { first.systemctl("stop", "--no-block", "haldir") })
	failBack := func() {
		first.awaitStatus("lvs1 can take over")
		first.haldir("failback")
	}
	handOver("start", "lvs2", func() {
		first.systemctl("start", "haldir")
		failBack()
	})

	first.awaitStatus("lvs2 can take over")
	handOver("shutdown", "lvs1", func() { first.systemctl("exit", "--no-block") })
	testenv.Await(t, "the end of the shutdown", first.ended)
	handOver("boot", "lvs2", func() {
		first = lan.boot("lvs1", home)
		failBack()
	})

	for _, node := range []*container{first, second} {
		restarts := node.systemctl("show", "haproxy", "--property=NRestarts")
		if restarts != "NRestarts=0\n" {
			t.Errorf("HAProxy has died: %s", restarts)
		}
	}
	// The notification must also succeed without HAProxy.
	second.systemctl("stop", "haproxy")
	second.systemctl("stop", "haldir")
	for node := range peerOf {
		log, err := os.ReadFile(filepath.Join(lan.dir, node+".log"))
		testenv.Must(t, err)
		if strings.Contains(string(log), "notification failed") {
			t.Errorf("a notification has failed on %s", node)
		}
	}
}

// The manual allows a reload of the master's proxy without a handover.
func TestReloadOfHAProxyMovesNothing(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	adapt := strings.NewReplacer("web1 ", "lvs1 ", "web2 ", "lvs2 ", "[[vrrp]]", slowerRouter)
	config := adapt.Replace(blockWith(t, "README.md", "[[vrrp]]"))
	advice := blockWith(t, "docs/connections.md", "# in the defaults")
	master := lan.boot("lvs1", lan.writeProxyNode("lvs1", config, advice))
	master.awaitStatus("lvs1 serves")
	backup := lan.boot("lvs2", lan.writeProxyNode("lvs2", config, advice))
	master.awaitStatus("lvs2 can take over")
	clients := lan.startKeepAliveClients()
	clients.await("lvs1")

	const newAnswer = " http-request return status 200 content-type text/plain string reloaded\n"
	lan.write("lvs1.cfg", fmt.Sprintf(tlsProxyText, advice, lan.writeCertificate("lvs1"))+newAnswer)
	reload := strings.Fields(testenv.Commands(t, "docs/operation.md", "systemctl reload haproxy"))
	master.systemctl(reload[1:]...)
	clients.await("reloaded")
	clients.stop()
	backup.awaitStatus("OK: lvs1 serves, lvs2 can take over.")
}

// blockWith returns the first block of a page that contains a text.
func blockWith(t *testing.T, page, text string) string {
	t.Helper()
	for _, b := range testenv.Blocks(t, page) {
		if strings.Contains(b.Text, text) {
			return b.Text
		}
	}
	t.Fatalf("%s has no block with %q", page, text)
	return ""
}

// awaitStatus waits until the status of the node contains a text.
func (c *container) awaitStatus(text string) {
	c.Helper()
	testenv.Await(c.T, "the status "+text, func() bool {
		return strings.Contains(c.haldir("status"), text)
	})
}

// tlsProxyText has placeholders for the advice of the manual and for the certificate.
const tlsProxyText = `global
 maxconn 200
defaults
 mode http
 timeout connect 1m
 timeout client 10m
 timeout server 10m
%s
frontend web
 bind *:80
 bind *:443 ssl crt %s alpn h2,http/1.1
 default_backend app
backend app
 server app 127.0.0.1:8080
`

// writeProxyNode is like writeUnits, but with the unit of HAProxy's package. It starts an application behind the proxy,
// which answers with the name of the node.
func (lan *network) writeProxyNode(node, config, advice string) (home string) {
	lan.Helper()
	answer := func(w http.ResponseWriter, _ *http.Request) {
		<-time.After(20 * time.Millisecond) // so that each handover meets requests in progress
		_, _ = io.WriteString(w, node)
	}
	lan.serve(node, "127.0.0.1:8080", http.HandlerFunc(answer)).Start()

	lan.write(secret.PairKey, "1 "+strings.Repeat("ab", 32)+"\n") // the quick start signs its adverts
	home = lan.writeUnits(node, config)
	proxyText := fmt.Sprintf(tlsProxyText, advice, lan.writeCertificate(node))
	proxyFile := lan.write(node+".cfg", proxyText)
	packaged, err := os.ReadFile("/lib/systemd/system/haproxy.service")
	testenv.Must(lan, err)
	adapt := strings.NewReplacer(
		"/etc/haproxy/haproxy.cfg", proxyFile,
		"BindReadOnlyPaths=", "#", // the node has no /dev/log
	)
	unit := adapt.Replace(string(packaged))
	writeFile(lan.T, filepath.Join(home, "systemd/user/haproxy.service"), unit, 0o644)
	return home
}

// writeCertificate writes the certificate of package httptest with its key, and returns the path.
func (lan *network) writeCertificate(node string) string {
	lan.Helper()
	server := lan.serve(node, "127.0.0.1:0", nil)
	server.StartTLS()
	key, err := x509.MarshalPKCS8PrivateKey(server.TLS.Certificates[0].PrivateKey)
	testenv.Must(lan.T, err)
	certificatePEM := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	keyPEM := pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})
	return lan.write(node+".pem", string(certificatePEM)+string(keyPEM))
}
