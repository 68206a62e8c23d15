package examples

import (
	"encoding/pem"
	"io"
	"log"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// The tests in this file provoke a message, and then check that following its advice fixes the problem.

const plainPair = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { web1 = 150, web2 = 100 }
interval = "300ms"
addresses = ["192.0.2.100/24"]
`

// awaitMention waits until a command's output contains a text, however its lines are wrapped.
func (h host) awaitMention(command, text string) {
	h.site.Helper()
	h.repeatUntil(command, text, func(out string, _ error) bool {
		return strings.Contains(strings.Join(strings.Fields(out), " "), text)
	})
}

func TestUpgradeLoadsACAThatWasAddedLater(t *testing.T) {
	t.Parallel()
	h := newSite(t).host("web1").plug("eth0", "lan", "192.0.2.2/24")
	var notified atomic.Bool
	server := &httptest.Server{
		Listener: h.Listen(":443"),
		Config: &http.Server{
			ErrorLog: log.New(io.Discard, "", 0),
			Handler: http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
				if r.Method == http.MethodPost {
					notified.Store(true)
				}
			}),
		},
	}
	server.StartTLS()
	defer server.Close()
	h.Write("/run/cas.pem", "", 0o644)
	h.Write(testsite.ConfigPath, plainPair+`keep_if_all_down = true
track = [{ check = { type = "https", port = 443 }, every = "300ms", timeout = "5s" }]
notify.master = { url = "https://127.0.0.1/hook" }
`, 0o644)
	const systemCAs = "env SSL_CERT_FILE=/run/cas.pem "
	h.Start(systemCAs + "haldir run")
	for _, line := range []string{"^Problem: .*notification", "^https .* down "} {
		h.awaitMention("haldir status | grep '"+line+"'", "run haldir upgrade")
	}
	out, _ := h.Try(systemCAs + "haldir check --probe")
	if !strings.Contains(out, "unknown authority") || strings.Contains(out, "upgrade") {
		t.Errorf("haldir check has just loaded the CAs, but says:\n%s", out)
	}

	ca := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: server.Certificate().Raw})
	h.Write("/run/cas.pem", string(ca), 0o644)
	h.run("haldir upgrade")
	h.site.Await("the notification", func() (string, bool) { return "none", notified.Load() })
	h.await("haldir status | grep '^https .* up '", "https")
}

func TestVIPSettlesAfterANotifyScriptRestartsItsServerInTheBackground(t *testing.T) {
	t.Parallel()
	s := newSite(t)
	web1 := s.host("web1").plug("eth0", "lan", "192.0.2.2/24")
	web2 := s.host("web2").plug("eth0", "lan", "192.0.2.3/24")
	// The "server" is down while /run/restarting exists. The script doesn't wait for it, so the first failure on each
	// node counts, and tells haldir how long a restart takes.
	const restart = "#!/bin/sh\ntouch /run/restarting; (sleep 4; mv /run/restarting /run/restarted) >/dev/null 2>&1 &\n"
	const config = plainPair + `keep_if_all_down = true
track = [{ script = ["/bin/sh", "-c", "test ! -e /run/restarting"], every = "300ms", fall = 3 }]
notify = { master = ["/usr/local/sbin/restart"], user = "root" }
`
	for _, h := range []host{web1, web2} {
		h.Write("/usr/local/sbin/restart", restart, 0o755)
		h.Write(testsite.ConfigPath, config, 0o644)
		h.Start("haldir run")
	}
	web2.await("test -e /run/restarted", "")
	web1.await("test ! -e /run/restarting && haldir status | grep -E 'web1 .here. +master +150'", "")
	web2.await("test ! -e /run/restarting && rm -f /run/restarted", "")
	web1.await("haldir failover", "")
	web2.await("test -e /run/restarted", "")
	if out, _ := web2.Try("haldir status"); !strings.Contains(out, "web2 holds the VIP") {
		t.Errorf("web2 lost the VIP while its server restarted:\n%s", out)
	}
}

func TestCheckNamesAPortThatIsOnlyOpenForUDP(t *testing.T) {
	t.Parallel()
	h := newSite(t).host("web1").plug("eth0", "lan", "192.0.2.2/24")
	var server net.PacketConn
	h.Do(func() (err error) {
		server, err = net.ListenPacket("udp", ":1194")
		return err
	})
	defer func() { testenv.Must(t, server.Close()) }()
	h.Write(testsite.ConfigPath, plainPair+"track = [{ check = { port = 1194 } }]\n", 0o644)
	h.awaitMention("haldir check", "nothing listens on TCP port 1194, but a server listens on UDP port 1194")
}
