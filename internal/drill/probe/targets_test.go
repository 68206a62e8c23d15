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
	query, err := healthcheck.DNS{Name: "example.net", Record: "A"}.Query(0x4864)
	if err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct {
		name, protocol string
		check          config.Check
		want           Target
		untested       string
	}{
		{"a connection", "tcp", config.Check{Type: "tcp"}, Target{Protocol: "tcp"}, ""},
		{"a greeting", "tcp", config.Check{Type: "tcp", Options: healthcheck.Encode(healthcheck.TCP{Expect: []byte("220")})},
			Target{Protocol: "tcp", Expect: []byte("220")}, ""},
		{"a page", "tcp",
			config.Check{Type: "http", Options: healthcheck.Encode(healthcheck.HTTP{Path: "/up", Host: "a.example"})},
			Target{Protocol: "http", Path: "/up", Host: "a.example"}, ""},
		{"a page on another port", "tcp", config.Check{Type: "http", Port: 8080}, Target{Protocol: "tcp"}, ""},
		{"a check that is no client", "tcp", config.Check{Type: "exec"}, Target{Protocol: "tcp"}, ""},
		{"a datagram", "udp",
			config.Check{Type: "udp", Options: healthcheck.Encode(healthcheck.UDP{Send: []byte("?"), Expect: []byte("!")})},
			Target{Protocol: "udp", Send: []byte("?"), Expect: []byte("!")}, ""},
		{"a name", "udp",
			config.Check{Type: "dns", Options: healthcheck.Encode(healthcheck.DNS{Name: "example.net", Record: "A"})},
			Target{Protocol: "udp", Send: query, Expect: binary.BigEndian.AppendUint16(nil, 0x4864)}, ""},
		{"a datagram without an answer", "udp", config.Check{Type: "ping"}, Target{}, "with a request to send"},
		{"another protocol", "sctp", config.Check{Type: "ping"}, Target{}, "does not support sctp"},
	} {
		t.Run(c.name, func(t *testing.T) {
			cfg := configtest.Pair("lvs1")
			cfg.Services[0].Protocol = c.protocol
			cfg.Services[0].Checks = []config.Check{c.check}
			targets, untested := Targets(cfg, 100, 0)
			if c.untested != "" {
				if len(targets) != 0 || len(untested) != 1 || !strings.Contains(untested[0], c.untested) {
					t.Errorf("%+v is asked, and not asked is %q, want nothing and %q", targets, untested, c.untested)
				}
				return
			}
			c.want.Service = "web"
			c.want.Address = netip.MustParseAddrPort("192.0.2.100:80")
			c.want.Rate = 100
			if len(targets) != 1 || !reflect.DeepEqual(targets[0], c.want) {
				t.Fatalf("%+v is asked, want %+v", targets, c.want)
			}
			if _, err := (Options{Targets: targets}).Checked(); err != nil {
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
	if !oneOfEachFamily || a.Rate != MaxRate/maxTargets || a.Lasting != 5 {
		t.Errorf("%+v and %+v are asked, want one address of each family with an equal part", a, b)
	}
}
