package vipprobe

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
)

func TestOnlyMissingVirtualAddressFails(t *testing.T) {
	virtual := netip.MustParseAddr("192.0.2.100")
	tests := []struct {
		name    string
		replies replies
		err     error
		want    healthcheck.Outcome
	}{
		{"it serves both", replies{virtual: accepted, own: accepted}, nil, healthcheck.Pass},
		{"it has both, and nothing listens, as for udp", replies{virtual: refused, own: refused}, nil, healthcheck.Pass},
		{"the virtual address is missing", replies{own: accepted}, nil, healthcheck.Fail},
		{"its program listens only on its own address", replies{virtual: refused, own: accepted}, nil, healthcheck.Fail},
		{"the server is dead", replies{}, nil, healthcheck.Moot},
		{"another machine answered", replies{own: accepted, fromOther: true}, nil, healthcheck.Moot},
		{"a router may drop the reply", replies{own: accepted, routed: true}, nil, healthcheck.Moot},
		{"the reply came too late for a second request", replies{own: accepted, incomplete: true}, nil, healthcheck.Moot},
		{"there is no way from here", replies{}, fmt.Errorf("%w: no route", errNotApplicable), healthcheck.Moot},
		{"the check was ended", replies{own: accepted}, context.Canceled, healthcheck.Moot},
		{"this host forbids it", replies{}, errors.New("operation not permitted"), healthcheck.Inconclusive},
	}
	for _, c := range tests {
		if got := judge(c.replies, c.err, virtual); got.Outcome != c.want {
			t.Errorf("%s: %+v, want outcome %d", c.name, got, c.want)
		}
	}
}

func TestSegmentRoundTrip(t *testing.T) {
	at := netip.MustParseAddrPort
	segments := []segment{
		{from: at("192.0.2.1:61000"), to: at("192.0.2.100:80"), seq: 7, ack: 8, flags: flagSYN},
		{from: at("[2001:db8::1]:61000"), to: at("[2001:db8::100]:80"), seq: 7, ack: 8, flags: flagSYN},
	}
	for _, sent := range segments {
		b := sent.packet().Encode()
		if got, ok := parse(b); !ok || got != sent {
			t.Errorf("%s: read %+v, %v", sent.to, got, ok)
		}
		for n := range b {
			if _, ok := parse(b[:n]); ok {
				t.Errorf("%s: %d octets of %d are taken for a segment", sent.to, n, len(b))
			}
		}
	}
}
