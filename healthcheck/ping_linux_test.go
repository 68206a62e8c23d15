package healthcheck

import (
	"net/netip"
	"sync"
	"testing"
	"time"

	"go.uber.org/goleak"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestPing(t *testing.T) {
	testenv.Root(t)
	before := goleak.IgnoreCurrent()
	check, err := Ping{}.checker()
	if err != nil {
		t.Fatal(err)
	}
	once := func(address string, timeout time.Duration) Result {
		ctx, cancel := timeoutContext(t, timeout)
		defer cancel()
		return check(ctx, time.Now(), Target{Address: netip.MustParseAddrPort(address)})
	}
	once("127.0.0.1:1", time.Second)
	open := countDescriptors(t)
	var all sync.WaitGroup
	for range 50 { // in parallel, on one socket for each IP family
		for _, address := range []string{"127.0.0.2:1", "[::1]:1"} {
			all.Go(func() {
				got := once(address, 5*time.Second)
				wantResult(t, got, Pass, ReasonAnswered, "")
			})
		}
	}
	all.Wait()
	if now := countDescriptors(t); now > open { // descriptors of earlier tests may close in the meantime
		t.Errorf("%d descriptors are open, %d were before", now, open)
	}
	goleak.VerifyNone(t, before)

	got := once("203.0.113.1:1", time.Second)
	wantResult(t, got, Fail, ReasonUnreachable, "network is unreachable")
	addSilentLink(t)
	got = once("198.51.100.9:1", short)
	wantResult(t, got, Fail, ReasonTimeout, "no reply")
}

// The numbers of the protocols.
const (
	protocolICMP   = 1
	protocolICMPv6 = 58
)

func TestEchoReplies(t *testing.T) {
	packet := func(kind icmp.Type, data []byte) []byte {
		message := icmp.Message{Type: kind, Body: &icmp.Echo{ID: 1, Seq: 2, Data: data}}
		b, err := message.Marshal(nil)
		if err != nil {
			t.Fatal(err)
		}
		return b
	}
	data := []byte("0123456789abcdef")
	tests := []struct {
		name string
		in   []byte
		ok   bool
	}{
		{"reply", packet(ipv4.ICMPTypeEchoReply, data), true},
		{"request", packet(ipv4.ICMPTypeEcho, data), false},
		{"short", packet(ipv4.ICMPTypeEchoReply, data[1:]), false},
		{"empty", nil, false},
	}
	for _, tt := range tests {
		got, ok := parseEcho(protocolICMP, tt.in)
		wrongToken := ok && string(got[:]) != string(data)
		if ok != tt.ok || wrongToken {
			t.Errorf("%s: %q, %v", tt.name, got, ok)
		}
	}
}

func FuzzEcho(f *testing.F) {
	f.Add([]byte("\x00\x00\x00\x00\x00\x01\x00\x020123456789abcdef"))
	f.Fuzz(func(t *testing.T, packet []byte) {
		const replyLength, replyType = 24, 0
		isReply := len(packet) == replyLength && packet[0] == replyType
		_, ok := parseEcho(protocolICMP, packet)
		if ok && !isReply {
			t.Errorf("%x is taken for a reply", packet)
		}
		parseEcho(protocolICMPv6, packet) // must not panic
	})
}
