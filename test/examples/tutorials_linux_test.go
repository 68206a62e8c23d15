package examples

import (
	"io"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The tests build the machines and networks that a tutorial asks for. Everything else comes from the page.

func TestProxyTutorial(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "haproxy", "haproxy")
	testenv.Program(t, "curl", "curl")
	s := newSite(t)
	s.host("client").plug("eth0", "lan", "192.0.2.7/24")
	s.server("web1").plug("eth0", "lan", "192.0.2.2/24")
	s.server("web2").plug("eth0", "lan", "192.0.2.3/24")
	s.follow("docs/tutorials/proxy.md")
	s.hosts["web1"].run("haldir reload --pair --dry-run") // needs the pair key
}

func TestDRTutorial(t *testing.T) {
	s := newLVSSite(t)
	s.host("client").plug("eth0", "lan", "192.0.2.7/24")
	s.server("rs1").plug("eth0", "lan", "192.0.2.11/24")
	s.server("rs2").plug("eth0", "lan", "192.0.2.12/24")
	s.allowReboot("rs1", "haldir-realserver", "nginx")
	s.follow("docs/tutorials/dr.md")
	s.followGuidesForServices()
	s.expectConnectionSurvivesMaster()
}

func TestNATTutorial(t *testing.T) {
	s := newLVSSite(t)
	s.host("client").plug("eth0", "lan", "192.0.2.7/24")
	s.hosts["lvs1"].plug("eth1", "inner", "10.1.0.2/24")
	s.hosts["lvs2"].plug("eth1", "inner", "10.1.0.3/24")
	s.server("rs1").plug("eth0", "inner", "10.1.0.11/24")
	s.server("rs2").plug("eth0", "inner", "10.1.0.12/24")
	s.follow("docs/tutorials/nat.md")
	s.expectConnectionSurvivesMaster()
}

func TestTUNTutorial(t *testing.T) {
	s := newLVSSite(t)
	// The router and the real servers filter strictly, as many distributions do.
	const filter = "ipv4/conf/all/rp_filter"
	s.host("router").
		plug("eth0", "lan", "192.0.2.1/24").
		plug("eth1", "far", "203.0.113.1/24").
		plug("eth2", "outside", "198.51.100.1/24").
		Sysctl("1", filter, "ipv4/ip_forward")
	s.host("client").plug("eth0", "outside", "198.51.100.7/24").Route("198.51.100.1")
	s.hosts["lvs1"].Route("192.0.2.1")
	s.hosts["lvs2"].Route("192.0.2.1")
	s.server("rs1").plug("eth0", "far", "203.0.113.11/24").Route("203.0.113.1").Sysctl("1", filter)
	s.server("rs2").plug("eth0", "far", "203.0.113.12/24").Route("203.0.113.1").Sysctl("1", filter)
	s.follow("docs/tutorials/tun.md")
	s.expectConnectionSurvivesMaster()
}

// newLVSSite returns a site with the two directors.
func newLVSSite(t *testing.T) *site {
	testenv.Long(t)
	testenv.IPVS(t)
	testenv.Program(t, "nginx", "nginx")
	testenv.Program(t, "curl", "curl")
	s := newSite(t)
	s.server("lvs1").plug("eth0", "lan", "192.0.2.2/24")
	s.server("lvs2").plug("eth0", "lan", "192.0.2.3/24")
	s.allowReboot("lvs1", "haldir")
	s.allowReboot("lvs2", "haldir")
	return s
}

// allowReboot lets a page reboot a machine, which then stops and starts some units.
func (s *site) allowReboot(name string, units ...string) {
	h := s.hosts[name]
	h.reboot = func() {
		for _, unit := range units {
			h.run("systemctl stop " + unit)
		}
		const nginx = "/etc/nginx/nginx.conf" // the site doesn't keep this file
		config, noNginx := h.Try("cat " + nginx)
		h.LosePower()
		h.PowerOn()
		h.installUnits()
		if noNginx == nil {
			h.Write(nginx, config, 0o644)
		}
		for _, unit := range units {
			h.run("systemctl start " + unit)
		}
	}
	s.hosts[name] = h
}

// expectConnectionSurvivesMaster requires that a tutorial's pair keeps an open connection when lvs1 shuts down.
func (s *site) expectConnectionSurvivesMaster() {
	lvs1 := s.hosts["lvs1"]
	lvs1.expect("haldir status", []string{"OK: lvs1 …, lvs2 can take over."})
	conn, err := echoClient{s.hosts["client"]}.connect()
	testenv.Must(s, err)
	defer conn.Close()
	lvs1.run("systemctl stop haldir")
	lvs1.LosePower()

	testenv.Must(s, conn.SetDeadline(time.Now().Add(s.Patience)))
	_, err = io.WriteString(conn, "GET / HTTP/1.0\r\n\r\n")
	testenv.Must(s, err)
	if answer, err := io.ReadAll(conn); !strings.Contains(string(answer), " answers ") {
		s.Errorf("without lvs1, the open connection gets %q: %v", answer, err)
	}
}

func TestOnlyEssentialsOfAnOutputAreCompared(t *testing.T) {
	const out = "OK: lvs1 serves since 1m3s.\nweb   192.0.2.7:40123  up"
	tests := map[string]bool{
		"web 192.0.2.7:51000 up\n\nOK: lvs1 serves since 8 s.": true,
		"OK: …\n…":                   true,
		"OK: …\nOK: …":               false,
		"OK: lvs2 serves since 8 s.": false,
		"OK: lvs1 serves":            false,
		"OK: … up":                   false,
		"web 192.0.2.8:40123 up":     false,
		"web 192.0.2.7:80 up":        false,
	}
	for want, matches := range tests {
		missing := missingLines(out, strings.Split(want, "\n"))
		matched := len(missing) == 0
		if matched != matches {
			t.Errorf("%q: missing lines: %q", want, missing)
		}
	}
}
