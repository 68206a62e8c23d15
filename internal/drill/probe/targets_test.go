package probe

import (
	"encoding/binary"
	"net/netip"
	"reflect"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestTargetsUseRequestsOfChecks(t *testing.T) {
	greeting := healthcheck.TCP{Expect: []byte("220")}
	page := healthcheck.HTTP{Path: "/up", Host: "a.example"}
	datagram := healthcheck.UDP{Send: []byte("?"), Expect: []byte("!")}
	lookup := healthcheck.DNS{Name: "example.net", Record: "A"}
	const queryID = 0x4864 // as in targetOf
	query, err := lookup.Query(queryID)
	if err != nil {
		t.Fatal(err)
	}
	tests := []struct {
		name, protocol string
		check          config.Check
		want           Target
		untested       string
	}{
		{
			name:     "a connection",
			protocol: "tcp",
			check:    config.Check{Type: "tcp"},
			want:     Target{Protocol: "tcp"},
		},
		{
			name:     "a greeting",
			protocol: "tcp",
			check:    config.Check{Type: "tcp", Options: healthcheck.Encode(greeting)},
			want:     Target{Protocol: "tcp", Expect: []byte("220")},
		},
		{
			name:     "a page",
			protocol: "tcp",
			check:    config.Check{Type: "http", Options: healthcheck.Encode(page)},
			want:     Target{Protocol: "http", Path: "/up", Host: "a.example"},
		},
		{
			name:     "a page on another port",
			protocol: "tcp",
			check:    config.Check{Type: "http", Port: 8080},
			want:     Target{Protocol: "tcp"},
		},
		{
			name:     "a check that is no client",
			protocol: "tcp",
			check:    config.Check{Type: "exec"},
			want:     Target{Protocol: "tcp"},
		},
		{
			name:     "a datagram",
			protocol: "udp",
			check:    config.Check{Type: "udp", Options: healthcheck.Encode(datagram)},
			want:     Target{Protocol: "udp", Send: []byte("?"), Expect: []byte("!")},
		},
		{
			name:     "a name",
			protocol: "udp",
			check:    config.Check{Type: "dns", Options: healthcheck.Encode(lookup)},
			want:     Target{Protocol: "udp", Send: query, Expect: binary.BigEndian.AppendUint16(nil, queryID)},
		},
		{
			name:     "a datagram without an answer",
			protocol: "udp",
			check:    config.Check{Type: "ping"},
			want:     Target{},
			untested: "with a request to send",
		},
		{
			name:     "another protocol",
			protocol: "sctp",
			check:    config.Check{Type: "ping"},
			want:     Target{},
			untested: "does not support sctp",
		},
	}
	for _, c := range tests {
		t.Run(c.name, func(t *testing.T) {
			cfg := configtest.Pair("lvs1")
			cfg.Services[0].Protocol = c.protocol
			cfg.Services[0].Checks = []config.Check{c.check}
			const rate, lasting = 100, 0
			targets, untested := Targets(cfg, rate, lasting)
			if c.untested != "" {
				if len(targets) != 0 {
					t.Errorf("%+v is asked, want nothing", targets)
				}
				if len(untested) != 1 || !strings.Contains(untested[0], c.untested) {
					t.Errorf("untested is %q, want %q", untested, c.untested)
				}
				return
			}
			c.want.Service = "web"
			c.want.Address = netip.MustParseAddrPort("192.0.2.100:80")
			c.want.Rate = rate
			if len(targets) != 1 || !reflect.DeepEqual(targets[0], c.want) {
				t.Fatalf("%+v is asked, want %+v", targets, c.want)
			}
			options := Options{Targets: targets}
			if _, err := options.Checked(); err != nil {
				t.Error(err)
			}
		})
	}
}

func TestTargetsShareTheRate(t *testing.T) {
	cfg := configtest.Pair("lvs1")
	s := cfg.Services[0]
	s.Listen = append(s.Listen, netip.MustParseAddrPort("192.0.2.100:81"), netip.MustParseAddrPort("[2001:db8::100]:80"))
	cfg.Services = nil
	for range maxTargets {
		cfg.Services = append(cfg.Services, s)
	}
	targets, untested := Targets(cfg, MaxRate, 5)
	if len(targets) != maxTargets || len(untested) != maxTargets {
		t.Fatalf("%d addresses are asked and %d not, want %d of each", len(targets), len(untested), maxTargets)
	}
	a, b := targets[0], targets[1]
	oneOfEachFamily := a.Address == s.Listen[0] && b.Address == s.Listen[2]
	const equalPart = MaxRate / maxTargets
	if !oneOfEachFamily || a.Rate != equalPart || a.Lasting != 5 {
		t.Errorf("%+v and %+v are asked, want one address of each family with an equal part", a, b)
	}
}
