package setup

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// answers has the servers that pass a question, by the check's type and port.
var answers = []string{"http 80", "https 443", "http 8081", "https 8443", "smtp 25", "dns 53"}

// testHost returns a host with servers such as "haproxy 0.0.0.0:80".
func testHost(servers ...string) Host {
	h := Host{Host: &facts.Host{}}
	h.ask = func(q *question, at netip.AddrPort) error {
		if !slices.Contains(answers, fmt.Sprint(q.kind, " ", at.Port())) {
			return errors.New("no answer")
		}
		return nil
	}
	plug := func(link netif.Link, addresses ...string) {
		h.Links = append(h.Links, link)
		for _, a := range addresses {
			own := netif.Address{Interface: link.Name, Prefix: netip.MustParsePrefix(a)}
			h.Addresses = append(h.Addresses, facts.Address{Address: own})
		}
	}
	running := func(name string) netif.Link { return netif.Link{Name: name, Up: true, Carrier: true} }
	plug(netif.Link{Name: "lo", Up: true, Loopback: true}, "127.0.0.1/8", "192.0.2.200/32")
	plug(running("eth0"), "192.0.2.2/24", "2001:db8::2/64", "fe80::2/64")
	plug(running("eth1"), "10.1.0.2/24", "10.1.9.2/16")
	plug(running("eth2"), "10.2.0.2/24")
	plug(running("eth3"), "10.2.0.3/24")
	plug(running("only6"), "2001:db8:6::2/64")
	plug(netif.Link{Name: "unplugged", Up: true}, "10.3.0.2/24")
	plug(netif.Link{Name: "wg0", Up: true, Carrier: true, NoARP: true}, "10.4.0.2/24")
	for _, s := range servers {
		program, at, _ := strings.Cut(s, " ")
		h.Servers = append(h.Servers, facts.Server{Program: program, At: netip.MustParseAddrPort(at)})
	}
	return h
}

// request reads a command line of haldir init on web1.
func request(line string) Request {
	words := strings.Fields(line)
	r := Request{Node: "web1", VIP: words[0], Other: words[1]}
	single := map[string]*string{
		"--node": &r.Node, "--interface": &r.Interface, "--http": &r.HTTP, "--forward": &r.Forward, "--gateway": &r.Gateway,
	}
	repeated := map[string]*[]string{"--port": &r.Ports, "--real": &r.Real}
	for flag := range slices.Chunk(words[2:], 2) {
		if list := repeated[flag[0]]; list != nil {
			*list = append(*list, flag[1])
		} else {
			*single[flag[0]] = flag[1]
		}
	}
	return r
}

func choose(t *testing.T, line string, h Host) *Plan {
	t.Helper()
	p, err := Choose(request(line), h)
	testenv.Must(t, err)
	p.RouterID = 100
	return p
}

// loadText requires a config without warnings.
func loadText(t *testing.T, text, node string) *config.Config {
	t.Helper()
	cfg, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: node})
	if err != nil || len(cfg.Faults)+len(cfg.Warnings) > 0 {
		t.Fatalf("%s\nhas the error %v, or warnings in %+v", text, err, cfg)
	}
	return cfg
}

const (
	haproxy = "haproxy 0.0.0.0:80"
	lvs     = "192.0.2.100 web2 --port 80 --real "
)

func TestChoices(t *testing.T) {
	tests := []struct {
		line         string
		servers      []string
		want, absent string // parts of the config, separated by |
	}{
		{"192.0.2.100 web2", []string{haproxy, "sshd 0.0.0.0:22"},
			`interface = "eth0"|["192.0.2.100/24"]|{ web1 = 150, web2 = 100 }|{ process = "haproxy", ports = [80] }`,
			"22|track|interval|linger|preempt"},
		{"192.0.2.100/24 web2.example.com.", nil, `/24"]|web2 = 100`, "track|linger|max_pause"},
		{"192.0.2.100/32 web2 --node web1.example.com", nil, `/32"]|"web1.example.com" = 150`, ""},
		{"10.1.0.100 web2", nil, `"eth1"|10.1.0.100/24`, ""},
		{"10.2.0.100 web2 --interface eth3", nil, `"eth3"`, ""},
		{"2001:db8::100 web2 --http /up", []string{"nginx [::]:80"}, `::100/64|address = "::1", type = "http"`, ""},
		{"192.0.2.100 web2", []string{haproxy, "haproxy 0.0.0.0:443", "haproxy 0.0.0.0:8404"}, "ports = [80, 443]", "8404"},
		{"192.0.2.100 web2", []string{"nginx 0.0.0.0:8443"}, `{ process = "nginx", ports = [8443] }`, "track"},
		{"192.0.2.100 web2", []string{"cache-main 0.0.0.0:6081"}, `{ process = "varnishd", ports = [6081] }`, ""},
		{"192.0.2.100 web2", []string{"node 0.0.0.0:443"}, `proxy     = { ports = [443] }`, "node\""},
		{"192.0.2.100 web2", []string{"node 192.0.2.2:443"}, "", "proxy|track"},
		{"192.0.2.100 web2", []string{"nginx 0.0.0.0:80", "hitch 0.0.0.0:443"},
			`proxy     = { ports = [80, 443] }|[{ process = "nginx" }]`, "hitch"},
		{"192.0.2.100 web2 --http /up", []string{haproxy, "haproxy 0.0.0.0:443"},
			`ports = [80, 443]|"haproxy-http", check = { type = "http", port = 80, path = "/up" }`, ""},
		{"192.0.2.100 web2", []string{"docker-proxy 0.0.0.0:80", "docker-proxy 0.0.0.0:443"},
			`{ ports = [80, 443] }`, "process"},
		{"192.0.2.100 web2 --port 8081", []string{"docker-proxy 0.0.0.0:8081"}, `"http", port = 8081`, "proxy "},
		{"192.0.2.100 web2 --port 25", []string{"master 0.0.0.0:25"}, `"postfix"|"postfix-smtp"`, `"master|proxy`},
		{"192.0.2.100 web2 --port 53", []string{"unbound 0.0.0.0:53"}, `{ port = 53 }|"dns", port = 53`, "udp"},
		{"192.0.2.100 web2 --port 514/udp", nil, `"udp", port = 514, silence_passes|keep_if_all_down`, "linger"},
		{"192.0.2.100 web2 --port 1883", []string{"mosquitto 0.0.0.0:1883"}, "{ port = 1883 }|preempt", "proxy|linger"},
		{"192.0.2.100 web2 --port 80 --port 1883", []string{haproxy, "mosquitto 0.0.0.0:1883"},
			`ports = [80] }|{ port = 1883 }|linger    = "0s"`, ""},
		{"192.0.2.100 web2", []string{"pgbouncer 0.0.0.0:6432"}, `{ process = "pgbouncer", ports = [6432] }`, ""},
		{"192.0.2.100 web2", []string{"caddy 127.0.0.1:2019", "caddy [::]:8080"}, "[8080]", "2019"},
		{"192.0.2.100 web2", []string{"haproxy 0.0.0.0:5000", "pgbouncer 0.0.0.0:6432", "postgres 0.0.0.0:5432"},
			"[5000]", "432"},
		{"192.0.2.100 web2", []string{"haproxy 127.0.0.1:80", "haproxy 192.0.2.100:80"}, `"haproxy"`, ""},
		{"192.0.2.100 web2", []string{"mariadbd 127.0.0.1:3306"}, "", "track"},
		{"192.0.2.100 web2 --port 8080 --port 8080", []string{haproxy, "java [::]:8080"}, `"java"`, "haproxy|java-port"},
		{"192.0.2.100 web2 --port 8080", []string{`a"b 0.0.0.0:8080`}, "{ check = { port = 8080 }", ""},
		{`192.0.2.100 web2 --port 443 --port 80 --http /a"b`, nil, `type = "http", port = 80, path = "/a\"b"`, "https"},
		{"192.0.2.100 web2 --port 443 --http /up", nil, `type = "https", port = 443, skip_verify = true`, ""},

		{"192.0.2.100 web2 --port 22 --port 80 --http /up --real 192.0.2.11", nil, `"http", port = 80`, ""},
		{"192.0.2.100 web2 --port 25 --port 443 --http /up --real 192.0.2.11", nil, `"https", port = 443`, ""},
		{"192.0.2.100 web2 --port 9000 --port 8443 --http /up --real 192.0.2.11", nil, `"https", port = 8443`, ""},
		{"192.0.2.100 web2 --port 53 --real 192.0.2.11", nil, `"main"|"main-udp"|protocol  = "udp"|one_packet|send_hex`, ""},
		{"192.0.2.100 web2 --port 53/tcp --real 192.0.2.11", nil, "", "udp"},
		{"192.0.2.100 web2 --port 53/udp --real 10.1.0.11 --forward nat --gateway 10.1.0.1", nil, "send_hex", "one_packet"},
		{"192.0.2.100 web2 --port 1812/udp --port 1813/UDP --real 192.0.2.11", nil,
			`"main-udp-1812"|"main-udp-1813"|silence_passes|{ type = "ping" }`, "tcp|linger"},
		{lvs + "192.0.2.11 --port 443/udp --http /up", nil, `"500ms" }, { type = "http", port = 80`, "ping"},
		{lvs + "192.0.2.11", []string{"postgres 0.0.0.0:5432"}, `"dr"|"http", port = 80|[connection_sync]`,
			"track|on_failure|drain|panic"},
		{lvs + "192.0.2.11 --port 443", nil, `[{ type = "tcp" }, { type = "http", port = 80`, ""},
		{"192.0.2.100 web2 --port 8080 --real 192.0.2.11", nil, `{ type = "tcp" }`, "http"},
		{lvs + "192.0.2.11:8099 --forward snat", nil, `{ type = "tcp" }|on_failure|drain|panic`, ""},
		{lvs + "10.2.0.11 --forward TUN", nil, `"tun"|{ interface = "eth2" }`, ""},
		{lvs + "10.1.0.11:8080 --forward nat --gateway 10.1.0.1 --http /up", nil,
			`"10.1.0.1/24 dev eth1"|"10.1.0.11:8080"|{ type = "http", path = "/up" }`, "on_failure|drain|panic"},
		{lvs + "192.0.2.11 --forward nat --gateway 192.0.2.100", nil, `["192.0.2.100/24"]`, "track"},
		{"192.0.2.100 web2 --port 5432 --http /leader --real 192.0.2.11", nil, "linger", "on_failure|panic"},
		{"192.0.2.100 web2 --port 25 --real 192.0.2.11", nil, "linger", "on_failure|panic"},
		{"2001:db8::100 web2 --port 80 --real 2001:db8::11", nil, `"[2001:db8::100]:80"|[connection_sync]`, ""},
		{"2001:db8:6::100 web2 --port 80 --real 2001:db8:6::11", nil, "linger", "connection_sync|always"},
	}
	for _, tt := range tests {
		t.Run(tt.line, func(t *testing.T) {
			p := choose(t, tt.line, testHost(tt.servers...))
			text := p.Config()
			loadText(t, text, p.Node)
			for part := range strings.SplitSeq(tt.want, "|") {
				if !strings.Contains(text, part) {
					t.Errorf("%s\nlacks %s", text, part)
				}
			}
			for part := range strings.SplitSeq(tt.absent, "|") {
				if part != "" && strings.Contains(text, part) {
					t.Errorf("%s\nhas %s", text, part)
				}
			}
		})
	}
}

func TestRefusals(t *testing.T) {
	tests := []struct {
		line, server, want string
	}{
		{"198.51.100.1 web2", "", "outside this host's networks: this host has 192.0.2.0/24 on eth0, 2001:db8::/64 on eth0"},
		{"10.4.0.100 web2", "", "outside"},
		{"fe80::100 web2", "", "outside"},
		{"127.0.0.2 web2", "", "outside"},
		{"192.0.2.100 web2 --interface eth1", "", `outside the networks on "eth1"`},
		{"192.0.2.0 web2", "", "network address"},
		{"2001:db8:: web2", "", "network address"},
		{"192.0.2.255 web2", "", "broadcast address"},
		{"192.0.2.2 web2", "", "belongs to this host, on eth0"},
		{"192.0.2.200 web2", "", "belongs to this host, on lo"},
		{"192.0.2.100/22 web2", "", "leave out the prefix"},
		{"192.0.2.100:80 web2", "", "add --port 80"},
		{"web2 192.0.2.100", "", "isn't an IP address"},
		{"10.2.0.100 web2", "", "--interface"},
		{"10.3.0.100 web2", "", "unplugged is down"},

		{"192.0.2.100 WEB1.example.com", "", "this node's name"},
		{"192.0.2.100 root@web2", "", "isn't a valid host name"},
		{"192.0.2.100 -oProxyCommand", "", "isn't a valid host name"},
		{"192.0.2.100 192.0.2.3", "", "not by the address"},
		{"192.0.2.100 web2 --node localhost", "", "hostnamectl"},

		{"192.0.2.100 web2", "postgres 192.0.2.2:5432", "docs/tracking.md#following-a-leader"},
		{"192.0.2.100 web2 --port 6379", "redis-server 0.0.0.0:6379", "is a database"},
		{"192.0.2.100 web2", "haproxy 192.0.2.2:80", "use bind *:80"},
		{"192.0.2.100 web2", "nginx 192.0.2.100:80", "add a listener on 127.0.0.1:80, or use listen 80"},
		{"192.0.2.100 web2", "api 192.0.2.2:80,haproxy 192.0.2.100:80", "127.0.0.1:80 (it can't listen on all addresses"},
		{"192.0.2.100 web2", "haproxy 127.0.0.1:80", "clients can't reach it at the VIP"},
		{"2001:db8::100 web2", haproxy, "bind :::80 v4v6"},
		{"192.0.2.100 web2", "haproxy 0.0.0.0:5000,haproxy 0.0.0.0:7000", "port 5000, haproxy on port 7000: choose"},
		{"192.0.2.100 web2 --port 6432", "pgbouncer 0.0.0.0:6432,postgres 127.0.0.1:5432", "in front of a database"},
		{"192.0.2.100 web2 --port 65536", "", "1 to 65535"},
		{"192.0.2.100 web2 --port 514/sctp", "", "add /udp"},
		{"192.0.2.100 web2 --port 514/udp --http /up --real 192.0.2.11", "", "needs a port"},
		{"192.0.2.100 web2 --http /up", "", "needs a port"},
		{"192.0.2.100 web2 --http http://web/up", haproxy, "start it with a slash"},

		{"192.0.2.100 web2 --forward nat", "", "--real"},
		{"192.0.2.100 web2 --real 192.0.2.11", haproxy, "--port 80"},
		{lvs + "rs1", "", "isn't an IP address"},
		{lvs + "192.0.2.100", "", "moves between the nodes"},
		{lvs + "127.0.0.1", "", "loopback address"},
		{lvs + "192.0.2.2 --forward tun", "", "use dr or snat"},
		{lvs + "10.1.0.2 --forward nat --gateway 10.1.0.1", "", "use dr or snat"},
		{lvs + "192.0.2.11 --forward masq", "", "dr, tun, nat, snat"},
		{lvs + "10.1.0.11 --forward nat", "", "add --gateway"},
		{lvs + "10.1.0.11 --gateway 10.1.0.1", "", "add --forward nat"},
		{lvs + "10.1.0.11 --forward nat --gateway 10.1.0.2", "", "the gateway 10.1.0.2 already belongs"},
		{lvs + "10.2.0.11 --forward nat --gateway 10.1.0.1", "", "outside 10.1.0.0/24"},
	}
	for _, tt := range tests {
		servers := strings.FieldsFunc(tt.server, func(r rune) bool { return r == ',' })
		_, err := Choose(request(tt.line), testHost(servers...))
		if err == nil || !strings.Contains(err.Error(), tt.want) {
			t.Errorf("%s: got %v, want %q", tt.line, err, tt.want)
		}
	}
}

func TestProxyOnIPv6OnlyCannotServeAnIPv4VIP(t *testing.T) {
	h := testHost("nginx [::]:80")
	h.Listeners = []facts.Listener{{Protocol: "tcp", At: h.Servers[0].At, OnlyIPv6: true}}
	const want = "nginx listens only on [::]:80, so clients can't reach it at the VIP"
	if _, err := Choose(request("192.0.2.100 web2"), h); err == nil || !strings.Contains(err.Error(), want) {
		t.Errorf("got %v, want %q", err, want)
	}
	choose(t, "2001:db8::100 web2", h)

	h.Servers = append(h.Servers, testHost("nginx 0.0.0.0:80").Servers...)
	choose(t, "192.0.2.100 web2", h)
}

func TestKeepalivedMasterIsPointedToTheImport(t *testing.T) {
	h := testHost()
	h.OtherManagers = []string{"keepalived"}
	_, err := Choose(request("192.0.2.2 web2"), h)
	if err == nil || !strings.Contains(err.Error(), "haldir import keepalived") {
		t.Errorf("got %v", err)
	}
}

func TestHostThatCannotLingerGetsNoLinger(t *testing.T) {
	h := testHost()
	h.NoLinger = errors.New("this kernel lacks a module")
	p := choose(t, lvs+"192.0.2.11", h)
	if v := loadText(t, p.Config(), "web1").VRRP[0]; v.RequiresLinger() {
		t.Errorf("got\n%s", p.Config())
	}
	if !strings.Contains(p.Choices(), "can't linger: this kernel lacks a module") {
		t.Errorf("the choices are\n%s", p.Choices())
	}
}

func TestRequestThatNoRealServerAnswersIsAProblem(t *testing.T) {
	for port, want := range map[string]int{"80": 0, "8080": 1} {
		p := choose(t, "192.0.2.100 web2 --http /up --real 192.0.2.11 --port "+port, testHost())
		if len(p.problems) != want {
			t.Errorf("port %s: the problems are %q, want %d", port, p.problems, want)
		}
	}
}

// The config has to send what haldir init has tried.
func TestQuestionsAreWrittenAsTheyAreAsked(t *testing.T) {
	request := choose(t, "192.0.2.100 web2 --http /up --port 8081", testHost()).questions[8081]
	for _, q := range []*question{request, overSMTP, overDNS, overAnyDNS, overUDP} {
		p := choose(t, "192.0.2.100 web2 --port 8080", testHost())
		p.questions[8080] = q
		check := loadText(t, p.Config(), "web1").VRRP[0].Track[1].Check
		if want := healthcheck.Encode(q.spec); check.Type != q.kind || check.Options != want {
			t.Errorf("got %s %s, want %s %s", check.Type, string(check.Options), q.kind, string(want))
		}
	}
}
