package healthcheck

import (
	"context"
	"log/slog"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"go.uber.org/goleak"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// awaitVerdicts runs a Runner until each target has a verdict with a reason, and returns the verdicts by ID.
func awaitVerdicts(t *testing.T, targets ...Target) map[string]Verdict {
	t.Helper()
	given := make(chan Verdict, 1000)
	sink := func(v Verdict) {
		select {
		case given <- v:
		default: // a sink must not block
		}
	}
	r := NewRunner(sink, slog.New(slog.DiscardHandler))
	for _, target := range targets {
		if !connectorCanCheck(target) {
			t.Fatalf("%s is not for the connector", target.ID)
		}
	}
	ctx, stop := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	r.Set(targets, nil)
	go func() { ended <- r.Run(ctx) }()
	out := make(map[string]Verdict)
	timeout := time.After(testenv.Patience)
	for len(out) < len(targets) {
		select {
		case v := <-given:
			out[v.ID] = v
		case <-timeout:
			t.Fatalf("only these were judged: %v", out)
		}
	}
	stop()
	if err := <-ended; err != nil {
		t.Errorf("Run: %v", err)
	}
	return out
}

func TestConnectorReturnsTheResultOfAConnection(t *testing.T) {
	link, far := addSilentLink(t)
	silentNeighbour := &netlink.Neigh{
		LinkIndex:    link.Attrs().Index,
		State:        netlink.NUD_PERMANENT,
		IP:           net.IPv4(198, 51, 100, 2),
		HardwareAddr: far,
	}
	if err := netlink.NeighAdd(silentNeighbour); err != nil {
		t.Fatal(err)
	}
	six, err := net.Listen("tcp6", "[::1]:0")
	if err != nil {
		t.Fatal(err)
	}
	defer six.Close()
	refuses := netip.MustParseAddrPort("127.0.0.1:9")
	answersByIPv6 := six.Addr().(*net.TCPAddr).AddrPort()
	at := func(id string, address netip.AddrPort) Target {
		return target(id, func(t *Target) {
			t.Address = address
			t.Every = 50 * time.Millisecond
			t.Timeout = patient
		})
	}
	drops := at("drops", netip.MustParseAddrPort("198.51.100.2:80"))
	drops.Timeout = time.Second
	answers := listen(t, discard)
	mappedToIPv6 := netip.AddrFrom16(answers.Addr().As16())
	before := goleak.IgnoreCurrent()
	open := countDescriptors(t)
	waiting := countTimeWait(t, answers, refuses)
	got := awaitVerdicts(t,
		at("answers", answers),
		at("answers too", netip.AddrPortFrom(mappedToIPv6, answers.Port())),
		at("answers by IPv6", answersByIPv6),
		at("refuses", refuses),
		drops,
		at("has no route", netip.MustParseAddrPort("203.0.113.1:80")),
	)
	tests := map[string]Reason{
		"answers":         ReasonConnected,
		"answers too":     ReasonConnected,
		"answers by IPv6": ReasonConnected,
		"refuses":         ReasonRefused,
		"drops":           ReasonTimeout,
		"has no route":    ReasonUnreachable,
	}
	for id, want := range tests {
		v := got[id]
		isUp := v.Status == Up
		wantUp := want == ReasonConnected
		if v.Reason != want || isUp != wantUp {
			t.Errorf("%s: %s for %q, want the reason %q", id, v.Status, v.Reason, want)
		}
	}
	took := got["drops"].Duration
	if took < time.Second/2 || took > testenv.Patience {
		t.Errorf("a connection that is dropped was given up after %s, want the timeout", took)
	}
	goleak.VerifyNone(t, before)
	if now := countDescriptors(t); now > open {
		t.Errorf("%d descriptors are open, %d were before", now, open)
	}
	if n := countTimeWait(t, answers, refuses); n > waiting {
		t.Errorf("%d sockets are in TIME_WAIT, %d were before", n, waiting)
	}
}

func TestConnectorMakesOnlyConnectChecks(t *testing.T) {
	plain := target("a")
	if !connectorCanCheck(plain) {
		t.Error("a plain check is not for the connector")
	}
	tests := map[string]func(*Target){
		"a dialogue":              func(t *Target) { t.Options = Encode(TCP{Expect: Hex("x")}) },
		"another type":            func(t *Target) { t.Type = "http" },
		"through the VIP":         func(t *Target) { t.Mark, t.Real = 1, t.Address },
		"by a zone of interfaces": func(t *Target) { t.Address = netip.MustParseAddrPort("[fe80::1%lo]:80") },
	}
	for what, change := range tests {
		other := plain
		change(&other)
		if connectorCanCheck(other) {
			t.Errorf("%s is for the connector", what)
		}
	}
}
