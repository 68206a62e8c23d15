package e2e

import (
	"bytes"
	"crypto/ed25519"
	"crypto/rand"
	"crypto/tls"
	"crypto/x509"
	"encoding/pem"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	comparingConfig = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
interval = "500ms"
priority = { web1 = 150, web2 = 100 }
addresses = ["192.0.2.100/24"]
proxy = { process = "haproxy", ports = [80, 443] }
`
	comparedProxy = `global
  maxconn 100
defaults
  mode http
  timeout connect 2s
  timeout client 1m
  timeout server 1m
listen web
  bind :80
  bind :443 ssl crt /etc/site.pem
  server app 127.0.0.1:8080
`
)

// comparedNode is a node with HAProxy and a backend of its own.
type comparedNode struct {
	*testsite.Host
	site   *testsite.Site
	proxy  *testsite.Daemon
	status atomic.Int64 // what the backend answers with
}

// present makes HAProxy present a new certificate, which also has the node's own name.
func (n *comparedNode) present(days int, names ...string) {
	public, private, _ := ed25519.GenerateKey(nil)
	template := &x509.Certificate{NotAfter: time.Now().AddDate(0, 0, days), DNSNames: append(names, n.Name+".example.org")}
	certificate, err := x509.CreateCertificate(rand.Reader, template, template, public, private)
	testenv.Must(n.site, err)
	key, err := x509.MarshalPKCS8PrivateKey(private)
	testenv.Must(n.site, err)
	text := pem.EncodeToMemory(&pem.Block{Type: "CERTIFICATE", Bytes: certificate})
	text = append(text, pem.EncodeToMemory(&pem.Block{Type: "PRIVATE KEY", Bytes: key})...)
	n.Write("/etc/site.pem", string(text), 0o600)
	if n.proxy == nil {
		return
	}
	n.proxy.Signal(syscall.SIGUSR2)
	n.site.Await("the new certificate", func() (string, bool) {
		raw, err := n.Dial(net.Dialer{}, "tcp", "127.0.0.1:443")
		if err != nil {
			return err.Error(), false
		}
		conn := tls.Client(raw, &tls.Config{InsecureSkipVerify: true})
		defer conn.Close()
		err = conn.Handshake()
		return fmt.Sprint(err), err == nil && bytes.Equal(conn.ConnectionState().PeerCertificates[0].Raw, certificate)
	})
}

func (n *comparedNode) await(what string, met func(api.Status) bool) (status api.Status) {
	n.site.Await(what, func() (string, bool) {
		var err error
		status, err = n.API().Status(n.site.Context())
		return fmt.Sprint(status.Pair, status.Problems, err), err == nil && met(status)
	})
	return status
}

func TestPlannedStepsCompareWhatHAProxyAnswers(t *testing.T) {
	testenv.Long(t)
	haproxy := testenv.Program(t, "haproxy", "haproxy")
	s := testsite.New(t)
	s.Patience = max(s.Patience, time.Minute)
	const shop, blog = "shop.example.org", "blog.example.org"
	start := func(name, address string) *comparedNode {
		n := &comparedNode{Host: s.Host(name).Plug("eth0", "lan", address), site: s}
		n.status.Store(http.StatusOK)
		backend := n.Listen("127.0.0.1:8080")
		answer := func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(int(n.status.Load())) }
		go func() { _ = http.Serve(backend, http.HandlerFunc(answer)) }()
		n.present(60, shop, blog)
		n.Write("/etc/proxy.cfg", comparedProxy, 0o644)
		n.Write(testsite.ConfigPath, comparingConfig, 0o644)
		n.proxy = n.Start(haproxy + " -W -db -f /etc/proxy.cfg")
		n.Start("haldir run")
		n.await("a master", func(s api.Status) bool { return s.Pair.Served })
		return n
	}
	web1 := start("web1", "192.0.2.2/24")
	web2 := start("web2", "192.0.2.3/24")
	verdict := func(state api.PairState, cause api.Cause, node string) api.PairStatus {
		t.Helper()
		is := func(s api.Status) bool {
			return s.Pair.State == state && s.Pair.Cause == cause && s.Pair.CauseNode == node
		}
		web2.await("the verdict "+string(state), is)
		pair := web1.await("the verdict "+string(state), is).Pair
		t.Log(pair.Text, pair.Remedy)
		return pair
	}
	wantRefusal := func(detail string) {
		t.Helper()
		result, err := web1.API().Failover(t.Context(), api.FailoverRequest{})
		testenv.Must(t, err)
		if h := result.Handovers; len(h) != 1 || !h[0].NeedsForce || !strings.Contains(h[0].Problem, detail) {
			t.Fatalf("the result is %+v, want a refusal with %q", result, detail)
		}
		verdict(api.PairNotRedundant, api.CauseAnswers, "web2")
	}
	verdict(api.PairOK, "", "")

	web2.status.Store(http.StatusServiceUnavailable)
	wantRefusal("503")
	web2.status.Store(http.StatusOK)
	web2.present(60, shop)
	wantRefusal(blog)
	web2.present(-3, shop, blog)
	wantRefusal("3 days")

	// The master's errors move nothing, but a handover then leaves no client behind.
	web2.present(10, shop, blog)
	web1.status.Store(http.StatusBadGateway)
	if pair := verdict(api.PairNotServed, api.CauseAnswers, "web1"); !strings.Contains(pair.Remedy, "haldir failover") {
		t.Errorf("the remedy is %q", pair.Remedy)
	}
	client := s.Host("client").Plug("eth0", "lan", "192.0.2.9/24")
	idle, err := client.Dial(net.Dialer{}, "tcp", "192.0.2.100:80")
	testenv.Must(t, err)
	defer idle.Close()
	result, err := web1.API().Failover(t.Context(), api.FailoverRequest{})
	if err != nil || !result.Done || len(result.Lingers) > 0 {
		t.Fatalf("the result is %+v with the error %v, want a handover without a linger", result, err)
	}
	testenv.Must(t, idle.SetDeadline(time.Now().Add(s.Patience)))
	_, writeErr := fmt.Fprint(idle, "GET / HTTP/1.0\r\n\r\n")
	answer, readErr := io.ReadAll(idle)
	if err := errors.Join(writeErr, readErr); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("an open connection gets %q and %v, want a reset", answer, err)
	}

	web1.status.Store(http.StatusOK)
	web1.Run("haldir failback")
	verdict(api.PairOK, "", "")
	web1.await("a warning", func(s api.Status) bool { return strings.Contains(fmt.Sprint(s.Problems), "10 days") })

	// Errors that only the step itself finds may be a brief overload, so they don't cost the open connections.
	open, err := client.Dial(net.Dialer{}, "tcp", "192.0.2.100:80")
	testenv.Must(t, err)
	defer open.Close()
	web1.status.Store(http.StatusServiceUnavailable)
	result, err = web1.API().Failover(t.Context(), api.FailoverRequest{})
	if err != nil || !result.Done || len(result.Lingers) == 0 {
		t.Errorf("the result is %+v with the error %v, want a handover with a linger", result, err)
	}
}
