package preflight

import (
	"net/netip"
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/track"
)

// parseServers parses texts such as "nginx 0.0.0.0:80".
func parseServers(all ...string) (out []facts.Server) {
	for _, s := range all {
		program, at, _ := strings.Cut(s, " ")
		out = append(out, facts.Server{Program: program, At: netip.MustParseAddrPort(at)})
	}
	return out
}

// The advice names what this host really runs.
func TestFailedTrackersAreExplained(t *testing.T) {
	check := func(kind string, port uint16) config.Tracker {
		return config.Tracker{
			Kind:    config.TrackCheck,
			Subject: kind,
			Address: loopback,
			Check:   &config.Check{Type: kind, Port: port},
		}
	}
	refused := healthcheck.Result{Reason: healthcheck.ReasonRefused, Detail: "from 127.0.0.1"}
	status := func(code int, text string) healthcheck.Result {
		return healthcheck.Result{Reason: healthcheck.ReasonStatus, StatusCode: code, Detail: text}
	}
	processTracker := func(p track.Process) config.Tracker {
		subject := strings.TrimSpace(p.Name + " " + p.Arguments)
		return config.Tracker{Kind: config.TrackProcess, Subject: subject, Check: &config.Check{Options: track.Encode(p)}}
	}
	container := t.TempDir()
	testenv.Must(t, os.Mkdir(container+"/1", 0o755))
	testenv.Must(t, os.WriteFile(container+"/1/comm", []byte("haldir\n"), 0o644))
	host := localServers{
		tcp: parseServers("haproxy 192.0.2.100:80", "nginx 0.0.0.0:8080", "nginx [::]:8080", "sshd 0.0.0.0:22"),
		udp: parseServers("dnsmasq 192.0.2.2:53", "haproxy 0.0.0.0:80", "openvpn 0.0.0.0:1194"),
	}
	dnsOverTCP := check("dns", 53)
	dnsOverTCP.Check.Options = healthcheck.Options(`{"tcp":true}`)
	const useUDP = `use a UDP check (type = "udp" or "dns") or a process tracker`
	tests := []struct {
		name    string
		tracker config.Tracker
		result  healthcheck.Result
		want    string
	}{
		{
			name:    "the virtual address",
			tracker: check("tcp", 80),
			result:  refused,
			want: "tracker tcp is failing on this host: connection refused; " +
				"haproxy listens only on 192.0.2.100:80: use bind *:80",
		},
		{
			name:    "another port",
			tracker: check("tcp", 81),
			result:  refused,
			want: "tracker tcp is failing on this host: connection refused; nothing listens on TCP port 81, " +
				"but nginx listens on port 8080",
		},
		{
			name:    "a TCP check of a UDP server",
			tracker: check("tcp", 1194),
			result:  refused,
			want: "tracker tcp is failing on this host: connection refused; " +
				"nothing listens on TCP port 1194, but openvpn listens on UDP port 1194: " + useUDP,
		},
		{
			name:    "DNS over TCP to a UDP server",
			tracker: dnsOverTCP,
			result:  refused,
			want: "tracker dns is failing on this host: connection refused; " +
				"nothing listens on TCP port 53, but dnsmasq listens on UDP port 53: " + useUDP,
		},
		{
			name:    "a UDP server at another address",
			tracker: check("dns", 53),
			result:  refused,
			want: "tracker dns is failing on this host: connection refused; " +
				"dnsmasq listens only on 192.0.2.2:53: if that's the server to track, configure it to listen on all addresses",
		},
		{
			name:    "a UDP check of a TCP server",
			tracker: check("udp", 22),
			result:  refused,
			want: "tracker udp is failing on this host: connection refused; " +
				`nothing listens on UDP port 22, but sshd listens on TCP port 22: use a TCP check, such as type = "tcp"`,
		},
		{
			name:    "a redirect",
			tracker: check("http", 80),
			result:  status(302, "status 302 to https://x/"),
			want: `tracker http is failing on this host: unexpected status, status 302 to https://x/: ` +
				`to accept redirects, set expect = { status = ["200-399"] }, or use type = "tcp"`,
		},
		{
			name:    "TLS",
			tracker: check("http", 6443),
			result:  status(400, "status 400"),
			want: `tracker http is failing on this host: unexpected status, status 400: ` +
				`use type = "https" if this server expects TLS`,
		},
		{
			name:    "a certificate",
			tracker: check("https", 6443),
			result:  healthcheck.Result{Reason: healthcheck.ReasonCertificate, Detail: "for other names"},
			want: "tracker https is failing on this host: certificate refused, for other names: " +
				"set sni to a name in the certificate, set ca to its issuer's PEM file, or set skip_verify = true",
		},
		{
			name:    "a misspelt process",
			tracker: processTracker(track.Process{Name: "haprox"}),
			result:  healthcheck.Result{Reason: "process not running", Detail: "0 of 1"},
			want:    `no process "haprox" is running on this host: did you mean "haproxy"?`,
		},
		{
			name:    "a process outside the container",
			tracker: processTracker(track.Process{Name: "haproxy", Root: container}),
			result:  healthcheck.Result{Reason: "process not running", Detail: "0 of 1; " + track.OnlyContainer},
			want:    `no process "haproxy" is running on this host: ` + track.OnlyContainer,
		},
		{
			name:    "too few processes",
			tracker: processTracker(track.Process{Name: "named", AtLeast: 2}),
			result:  healthcheck.Result{Reason: "process not running", Detail: "1 of 2"},
			want:    "tracker process named is failing on this host: process not running, 1 of 2",
		},
		{
			name:    "a process with arguments",
			tracker: processTracker(track.Process{Name: "named", Arguments: "-u bind"}),
			result:  healthcheck.Result{Reason: "process not running", Detail: "0 of 1"},
			want:    "tracker process named -u bind is failing on this host: process not running, 0 of 1",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := describeFailure(test.tracker, test.result, host); got != test.want {
				t.Errorf("%s\nwant %s", got, test.want)
			}
		})
	}
}

func TestTrackersAreProposedForUsualServers(t *testing.T) {
	v := config.VRRP{
		Name:      "edge",
		Priority:  100,
		Addresses: []netip.Prefix{netip.MustParsePrefix("192.0.2.100/24")},
	}
	process := func(name string) func(*config.Config) {
		return func(c *config.Config) {
			c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackProcess, Subject: name}}
		}
	}
	tests := []struct {
		name     string
		change   func(*config.Config)
		servers  []facts.Server
		nonlocal bool // net.ipv4.ip_nonlocal_bind
		want     string
	}{
		{
			name:    "on all addresses",
			servers: parseServers("sshd 0.0.0.0:22", "nginx 0.0.0.0:80"),
			want: `nginx listens on port 80, but no tracker checks whether it answers: ` +
				`add track = [{ check = { port = 80 }, every = "300ms" }]`,
		},
		{
			name:    "on the virtual address",
			servers: parseServers("haproxy 192.0.2.100:80"),
			want: `haproxy listens only on 192.0.2.100:80, so it can't start on a node that doesn't hold the VIP: ` +
				`use bind *:80, and add track = [{ check = { port = 80 }`,
		},
		{
			name:     "on the VIP, with ip_nonlocal_bind",
			servers:  parseServers("haproxy 192.0.2.100:80"),
			nonlocal: true,
			want: `haproxy listens only on 192.0.2.100:80, where a port check can't reach it: ` +
				`unless a script already checks it, add track = [{ process = "haproxy" }]`,
		},
		{
			name:    "on the VIP, in front of a server with the same port",
			servers: parseServers("keystone 192.0.2.1:5000", "haproxy 192.0.2.100:5000"),
			want:    `hold the VIP: set net.ipv4.ip_nonlocal_bind = 1, and add track = [{ process = "haproxy"`,
		},
		{
			name:    "a process on its own address, with another server on its port",
			change:  process("haproxy"),
			servers: parseServers("keystone 127.0.0.1:80", "haproxy 192.0.2.1:80"),
			want:    "add a listener on 192.0.2.100:80 and set net.ipv4.ip_nonlocal_bind = 1",
		},
		{
			name:    "elsewhere",
			servers: parseServers("haproxy 127.0.0.1:80", "sshd 0.0.0.0:22"),
			want:    "",
		},
		{
			name: "checked",
			change: func(c *config.Config) {
				c.VRRP[0].Track = []config.Tracker{{Kind: config.TrackCheck, Subject: "tcp", Address: loopback}}
			},
			servers: parseServers("nginx 0.0.0.0:80"),
			want:    "",
		},
		{
			name:    "only its process",
			change:  process("nginx"),
			servers: parseServers("nginx 0.0.0.0:80"),
			want:    `whether it answers: add { check = { port = 80 }, every = "300ms" } to track`,
		},
		{
			name:    "a process on its own address",
			change:  process("haproxy"),
			servers: parseServers("haproxy 127.0.0.1:8404", "haproxy 192.0.2.1:80"),
			want:    "haproxy listens only on 192.0.2.1:80: use bind *:80, and add { check = { port = 80 }",
		},
		{
			name:    "a process on the virtual address",
			change:  process("haproxy"),
			servers: parseServers("haproxy 192.0.2.100:80"),
			want:    "",
		},
		{
			name: "with a service",
			change: func(c *config.Config) {
				c.Services = []config.Service{{Name: "web", VRRP: "edge"}}
			},
			servers: parseServers("nginx 0.0.0.0:80"),
			want:    "",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			c := &config.Config{VRRP: []config.VRRP{v}}
			if test.change != nil {
				test.change(c)
			}
			found := proposeTrackers(c, localServers{tcp: test.servers, localOnly4: !test.nonlocal})
			if !matches(found, test.want) {
				t.Errorf("%v, want %q", found, test.want)
			}
		})
	}
}

func TestRemedyForATrackerOfIPv6NamesThatFamily(t *testing.T) {
	tracker := config.Tracker{Kind: config.TrackCheck, Address: netip.IPv6Loopback(), Check: &config.Check{Port: 80}}
	remedies := map[string]string{"haproxy": "bind :::80 v4v6", "nginx": "listen [::]:80",
		"caddy": "all IPv6 addresses"}
	for program, want := range remedies {
		if got := Misdirected(tracker, parseServers(program+" 0.0.0.0:80")); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}
