package proxies

import (
	"fmt"
	"net"
	"net/http"
	"regexp"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const vip = "192.0.2.100"

const proxyConfig = `[[vrrp]]
name      = "web"
interface = "eth0"
router_id = 100
priority  = { web1 = 150, web2 = 100 }
addresses = ["` + vip + `/24"]
proxy     = { process = "haproxy", ports = [80] }
`

// pair is two nodes with the same proxy, their backend and their clients.
type pair struct {
	*testsite.Site
	server     server
	web1, web2 *node
	clients    *clients

	delay    atomic.Int64 // how long the backend takes to answer
	contacts atomic.Int64 // the connections and requests that have reached the backend
	flaws    []flaw
}

type node struct {
	*testsite.Host
	proxy *testsite.Daemon
}

// newPair returns when web1 serves and web2 can take over.
func newPair(t *testing.T, c cell, v version) *pair {
	p := &pair{Site: testsite.NewWith(t, v.program), server: c.server}
	config := proxyConfig
	if v.oldConfig {
		config = testenv.WithoutProxy(config)
	}
	config = strings.ReplaceAll(config, "haproxy", c.server.process)
	if c.event.onlyProbes {
		config = strings.Replace(config, "ports = [80]", "ports = [80], compare = []", 1)
	}
	run := "haldir run --uptime 1h"
	if c.sandboxed {
		run = sandbox(t) + run
	}

	outside := p.Host("outside").Plug("eth0", "lan", "192.0.2.9/24")
	p.web1, p.web2 = p.newNode(1, outside), p.newNode(2, outside)
	key := p.web1.Run("haldir pair key")
	for _, n := range []*node{p.web1, p.web2} {
		n.Write("/etc/haldir/pair.key", key, 0o600)
		n.Write(testsite.ConfigPath, config, 0o644)
		p.Await("the proxy to listen", func() (string, bool) {
			conn, err := n.Dial(net.Dialer{Timeout: time.Second}, "tcp", "127.0.0.1:80")
			if err == nil {
				_ = conn.Close()
			}
			return fmt.Sprint(err), err == nil
		})
		n.Start(run)
		if n == p.web1 { // the first master stays
			p.Await("web1 to hold the VIP", func() (string, bool) { return "no VIP", n.holdsVIP() })
		}
	}
	p.Await("the pair to be OK", func() (string, bool) {
		status, err := p.web1.API().Status(t.Context())
		if err != nil {
			return err.Error(), false
		}
		return status.Pair.Text, status.Pair.State == api.PairOK
	})
	p.clients = newClients(t, outside)
	return p
}

// sandbox returns a prefix for a command that leaves it the capabilities in hardening.conf.
func sandbox(t *testing.T) string {
	kept := "-all"
	lines := regexp.MustCompile(`(?m)^CapabilityBoundingSet=(.*)`)
	for _, line := range lines.FindAllStringSubmatch(testenv.Page(t, "etc/systemd/hardening.conf"), -1) {
		for name := range strings.FieldsSeq(line[1]) {
			kept += ",+" + strings.ToLower(strings.TrimPrefix(name, "CAP_"))
		}
	}
	return "setpriv --no-new-privs --bounding-set=" + kept + " "
}

// newNode starts a proxy. Each has its own port on the backend, so answers can name the node even in TCP mode.
func (p *pair) newNode(number int, outside *testsite.Host) *node {
	n := &node{Host: p.Host(fmt.Sprint("web", number)).Plug("eth0", "lan", fmt.Sprintf("192.0.2.%d/24", number))}
	address := fmt.Sprint("192.0.2.9:", 8000+number)
	backend := &http.Server{
		Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) { p.answer(w, r, n.Name) }),
		ConnState: func(_ net.Conn, state http.ConnState) {
			if state == http.StateNew || state == http.StateActive {
				p.contacts.Add(1)
			}
		},
	}
	listener := outside.Listen(address)
	go func() { _ = backend.Serve(listener) }()
	p.Cleanup(func() { _ = backend.Close() })

	n.Write("/etc/proxy.conf", strings.ReplaceAll(p.server.config, "BACKEND", address), 0o644)
	n.Run("mkdir /var/lib/nginx /var/lib/varnish; touch /var/log/access.log")
	n.proxy = n.Start(p.server.start)
	return n
}

// answer sends a line with the node's name, or keeps sending them for a stream.
func (p *pair) answer(w http.ResponseWriter, r *http.Request, name string) {
	if r.URL.Path != streamPath {
		_ = syncx.Sleep(r.Context(), time.Duration(p.delay.Load()))
		fmt.Fprintln(w, name)
		return
	}
	w.Header().Set("Content-Type", "text/event-stream")
	for err := error(nil); err == nil; err = syncx.Sleep(r.Context(), pace) {
		fmt.Fprintln(w, name)
		_ = http.NewResponseController(w).Flush() // the context ends if the client has left
	}
}

func (n *node) holdsVIP() (holds bool) {
	n.Do(func() error {
		addresses, err := net.InterfaceAddrs()
		for _, a := range addresses {
			holds = holds || a.String() == vip+"/24"
		}
		return err
	})
	return holds
}

// logs returns everything that web1's proxy has logged.
func (p *pair) logs() string {
	return strings.Join(p.web1.proxy.Log(), "\n") + p.web1.Run("cat /var/log/*.log\n"+p.server.otherLogs)
}
