package healthcheck

import (
	"context"
	"crypto/tls"
	"fmt"
	"net/http"
	"net/netip"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// peer is a server that passes a check.
type peer struct {
	name    string
	spec    Spec
	address netip.AddrPort
}

// startPeers starts a server for each checker that talks over TCP.
func startPeers(t *testing.T) []peer {
	now := time.Now()
	server, _ := certificate(t, now.Add(-time.Hour), now.Add(time.Hour))
	plain := serveHTTP(t, func(http.ResponseWriter, *http.Request) {})
	secure, ca := serveHTTPS(t, withHTTP2, func(http.ResponseWriter, *http.Request) {})
	grpcSecure, grpcCA := serveHTTPS(t, withHTTP2, replies(serving, "0"))
	onlyTLS := serveTLS(t, &tls.Config{Certificates: []tls.Certificate{server}})
	return []peer{
		{"http", HTTP{}, plain},
		{"https", HTTPS{CA: ca}, secure},
		{"https by HTTP/2", HTTPS{CA: ca, HTTP2: true}, secure},
		{"tls", TLSHandshake{SkipVerify: true}, onlyTLS},
		{"grpc", GRPC{}, serveGRPC(t, replies(serving, "0"))},
		{"grpcs", GRPCS{CA: grpcCA}, grpcSecure},
		{"mysql", MySQL{}, serveTCP(t, says(mysqlGreeting+mysqlWelcome))},
		{"postgresql", PostgreSQL{}, serveTCP(t, says(postgresAskPassword))},
		{"smtp", SMTP{}, serveTCP(t, says("220 mx\r\n250 mx\r\n221 bye\r\n"))},
		{"redis", Redis{}, serveTCP(t, saysThenCloses("+PONG\r\n"))},
		{"tcp", TCP{Expect: Hex("x")}, serveTCP(t, says("x"))},
	}
}

// TestNoCheckerLeavesAnythingBehind runs checks that pass, and cancels others.
func TestNoCheckerLeavesAnythingBehind(t *testing.T) {
	testenv.Root(t)
	mute := serveTCP(t, silent)
	all := startPeers(t)
	for _, reset := range []bool{true, false} { // without a reset, connections remain in TIME_WAIT
		for _, p := range all {
			name := fmt.Sprintf("%s, reset %t", p.name, reset)
			t.Run(name, func(t *testing.T) { leavesNothing(t, p, mute, reset) })
		}
	}
}

func leavesNothing(t *testing.T, p peer, mute netip.AddrPort, reset bool) {
	check, err := p.spec.checker()
	if err != nil {
		t.Fatal(err)
	}
	once := func(address netip.AddrPort, timeout time.Duration) Result {
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		defer cancel()
		return check(ctx, time.Now(), Target{Address: address, Timeout: timeout, Reset: reset})
	}
	first := once(p.address, 5*time.Second)
	second := once(p.address, 5*time.Second)
	wantResult(t, first, Pass, second.Reason, "")
	before := goleak.IgnoreCurrent()
	open := countDescriptors(t)
	waiting := countTimeWait(t, p.address, mute)
	for range 20 {
		got := once(p.address, 5*time.Second)
		if got.Outcome != Pass {
			t.Fatalf("result = %+v, want a pass", got)
		}
		got = once(mute, 3*time.Millisecond)
		wantResult(t, got, Fail, ReasonTimeout, "")
	}
	if n := countTimeWait(t, p.address, mute); reset && n > waiting {
		t.Errorf("%d sockets are in TIME_WAIT, %d were before", n, waiting)
	}
	// Servers may take some seconds to close their ends.
	deadline := time.After(time.Minute)
	for {
		leak := goleak.Find(before)
		now := countDescriptors(t)
		if leak == nil && now <= open {
			return
		}
		select {
		case <-deadline:
			t.Fatalf("%d descriptors are open, %d were before; %v", now, open, leak)
		default:
		}
	}
}

func TestDatagramChecksLeaveNothingBehind(t *testing.T) {
	echo := serveUDP(t, func(b []byte) [][]byte { return [][]byte{b} })
	quiet := serveUDP(t, mute)
	before := goleak.IgnoreCurrent()
	open := countDescriptors(t)
	udp := UDP{Send: Hex("x")}
	for range 20 {
		expect(t, udp, echo, Pass, ReasonAnswered, "")
		got := probe(t, udp, quiet, 3*time.Millisecond)
		wantResult(t, got, Fail, ReasonTimeout, "")
		got = probe(t, DNS{}, quiet, 3*time.Millisecond)
		wantResult(t, got, Fail, ReasonTimeout, "")
	}
	goleak.VerifyNone(t, before)
	if now := countDescriptors(t); now > open {
		t.Errorf("%d descriptors are open, %d were before", now, open)
	}
}
