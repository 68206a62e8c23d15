package examples

import (
	"fmt"
	"net"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// These tests follow docs/recipes.md. The recipe for firewalls is tested in firewall_linux_test.go and
// routers_linux_test.go, and the one for sticky sessions in package imported.

// recipeBlock returns the first file or group of settings in the recipes that contains a text.
func recipeBlock(tb testing.TB, containing string) testenv.Block {
	tb.Helper()
	for _, b := range testenv.Blocks(tb, "docs/recipes.md") {
		if !b.IsCommands() && strings.Contains(b.Text, containing) {
			return b
		}
	}
	tb.Fatalf("no recipe has a block with %q", containing)
	return testenv.Block{}
}

// applyRecipe writes the block that contains a text to the hosts that its first line names.
func (s *site) applyRecipe(containing string) {
	s.Helper()
	s.followBlock(recipeBlock(s, containing))
}

// recipePair is a pair whose nodes are called, for example, web1 and web2.
type recipePair struct {
	*site
	first, second, client host
}

func newRecipePair(t *testing.T, prefix string, programs ...string) recipePair {
	t.Parallel()
	s := newSite(t)
	for _, program := range programs {
		testenv.Program(t, program, program)
	}
	return recipePair{site: s, first: s.server(prefix + "1"), second: s.server(prefix + "2"), client: s.host("client")}
}

func (p recipePair) nodes() []host { return []host{p.first, p.second} }

// recipeBase is a pair whose tracker the recipes can replace. It preempts, so that the first node ends up as master
// whichever server starts first.
const recipeBase = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { %s = 150, %s = 100 }
interval = "100ms"
addresses = ["192.0.2.100/24"]
track = [{ check = { port = 80 }, every = "300ms" }]
keep_if_all_down = true
preempt_delay = "1s"
linger = "30s"
max_pause = "2s"
`

// startOnLAN puts all hosts on one network, and starts the pair with recipeBase.
func (p recipePair) startOnLAN() {
	p.first.plug("eth0", "lan", "192.0.2.2/24")
	p.second.plug("eth0", "lan", "192.0.2.3/24")
	p.client.plug("eth0", "lan", "192.0.2.7/24")
	config := fmt.Sprintf(recipeBase, p.first.name, p.second.name)
	for _, h := range p.nodes() {
		h.Write(testsite.ConfigPath, config, 0o644)
		h.run("systemctl start haldir")
	}
	for _, h := range p.nodes() {
		h.repeatUntil("haldir status", "an answer", func(out string, _ error) bool {
			return strings.Contains(out, "PRIORITY")
		})
	}
}

// awaitMaster waits until both nodes say that all is well with this master.
func (p recipePair) awaitMaster(master host) {
	p.Helper()
	for _, h := range p.nodes() {
		h.await("haldir status --check", "OK: "+master.name)
	}
}

// addInternet adds the router 192.0.2.1 to a network, and returns a host behind it.
func (p recipePair) addInternet(lan string) host {
	p.host("router").plug("eth0", lan, "192.0.2.1/24").plug("eth1", "internet", "203.0.113.1/24").
		Sysctl("1", "ipv4/ip_forward")
	remote := p.host("remote").plug("eth0", "internet", "203.0.113.7/24")
	remote.Route("203.0.113.1")
	reportSources(remote.Listen(":443"))
	return remote
}

// reportSources tells each client the address from which its connection came.
func reportSources(listener net.Listener) {
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			_, _ = fmt.Fprintln(conn, conn.RemoteAddr().(*net.TCPAddr).IP) // the client reports a missing answer
			_ = conn.Close()
		}
	}()
}

// awaitSource waits until a server with reportSources sees this host's connections come from an address.
func (h host) awaitSource(server, want string) {
	h.site.Helper()
	h.site.Await(fmt.Sprintf("%s to reach %s from %s", h.name, server, want), func() (string, bool) {
		conn, err := h.Dial(net.Dialer{Timeout: echoTimeout}, "tcp", server)
		if err != nil {
			return err.Error(), false
		}
		defer conn.Close()
		var source string
		_, err = fmt.Fscanln(conn, &source)
		return fmt.Sprint(source, err), source == want
	})
}

func TestRecipeSendsTrafficFromTheVIP(t *testing.T) {
	p := newRecipePair(t, "web")
	p.addInternet("lan")
	for _, h := range p.nodes() {
		acceptAll(h.Listen(":80"))
	}
	p.startOnLAN()
	reportSources(p.client.Listen(":443"))
	for _, h := range p.nodes() {
		h.Route("192.0.2.1")
	}
	p.awaitMaster(p.first)
	p.first.awaitSource("203.0.113.7:443", "192.0.2.2")

	p.applyRecipe("src 192.0.2.100")
	p.play(testenv.Commands(t, "docs/recipes.md", "ip route get"))
	p.awaitMaster(p.first)
	p.first.awaitSource("203.0.113.7:443", "192.0.2.100")
	p.first.awaitSource("192.0.2.7:443", "192.0.2.2")
	p.second.awaitSource("203.0.113.7:443", "192.0.2.3")

	// Although the route leaves with the VIP, a remote client keeps its connection to the old master.
	go testenv.ServeEcho(p.first.Listen(":7000"))
	conn, err := p.hosts["remote"].Dial(net.Dialer{Timeout: testenv.Patience}, "tcp", "192.0.2.100:7000")
	testenv.Must(t, err)
	defer conn.Close()
	p.first.run("haldir failover")
	p.second.awaitSource("203.0.113.7:443", "192.0.2.100")
	p.first.awaitSource("203.0.113.7:443", "192.0.2.2")
	testenv.Must(t, testenv.Echo(conn, 1, testenv.Patience))
}

func TestRecipeSharesTheOnlyPublicAddress(t *testing.T) {
	testenv.Long(t)
	t.Parallel()
	// start plugs the nodes into the private network, and returns a host on the internet.
	start := func(p recipePair, publicLAN string) (remote host) {
		p.first.plug("eth0", "lan", "10.0.0.2/24")
		p.second.plug("eth0", "lan", "10.0.0.3/24")
		for _, h := range p.nodes() {
			reportSources(h.Listen(":443"))
		}
		p.applyRecipe(`name = "public"`)
		return p.addInternet(publicLAN)
	}
	awaitOnline := func(master, remote host) {
		master.awaitSource("203.0.113.7:443", "192.0.2.100")
		remote.awaitSource("192.0.2.100:443", "203.0.113.7")
	}

	t.Run("on one interface", func(t *testing.T) {
		p := newRecipePair(t, "web")
		remote := start(p, "lan")
		p.play(testenv.Commands(t, "docs/recipes.md", "ip route show default"))
		p.awaitMaster(p.first)
		awaitOnline(p.first, remote)
		if conn, err := p.second.Dial(net.Dialer{Timeout: echoTimeout}, "tcp", "203.0.113.7:443"); err == nil {
			_ = conn.Close()
			t.Error("the backup reaches the internet")
		}
		p.first.LosePower()
		awaitOnline(p.second, remote)
	})

	t.Run("on an interface without an address", func(t *testing.T) {
		p := newRecipePair(t, "web")
		remote := start(p, "wan")
		settings := testenv.InSentence(t, "docs/recipes.md", "addresses = ") +
			testenv.InSentence(t, "docs/recipes.md", "track = [{ interface")
		for i, h := range p.nodes() {
			h.plug("eth1", "wan", fmt.Sprintf("10.9.9.%d/24", i+2)) // this only determines the MAC address
			h.run("ip -4 address flush dev eth1")
			h.setKeys(testsite.ConfigPath, "[[vrrp]]", settings)
			h.run("systemctl start haldir")
		}
		p.awaitMaster(p.first)
		awaitOnline(p.first, remote)
		p.first.PullCable("eth1")
		awaitOnline(p.second, remote)
	})
}

func TestRecipeAnswersDNSFromTheVIP(t *testing.T) {
	p := newRecipePair(t, "dns", "unbound", "dig")
	// This Unbound has no upstream: it refuses all names but its built-in ones.
	const unbound = `server:
  do-daemonize: no
  use-syslog: no
  local-zone: "." refuse
include-toplevel: "/etc/unbound/unbound.conf.d/vip.conf"
`
	for _, h := range p.nodes() {
		h.Write("/etc/unbound/unbound.conf", unbound, 0o644)
		h.Write("/etc/units/unbound.service", "ExecStart=unbound -d -p\n", 0o644)
	}
	p.startOnLAN()
	p.applyRecipe("interface-automatic")
	p.applyRecipe(`type = "dns"`)
	p.play(testenv.Commands(t, "docs/recipes.md", "dig +short"))
	p.awaitMaster(p.first)

	p.first.run("systemctl stop unbound")
	p.client.await("dig +short +timeout=1 @192.0.2.100 localhost", "127.0.0.1")
}

// The OpenVPN servers and their client share one self-signed certificate.
const (
	openVPNCertificate = "openssl req -x509 -newkey ed25519 -nodes -subj /CN=test -keyout /run/key -out /run/cert " +
		"2>/dev/null; cat /run/key /run/cert"
	openVPNCommon = "dev tun\nca /run/vpn.pem\ncert /run/vpn.pem\nkey /run/vpn.pem\ndisable-dco\n"
	openVPNServer = openVPNCommon + "server 10.8.0.0 255.255.255.0\ntopology subnet\ndh none\nkeepalive 1 3\n"
	openVPNClient = openVPNCommon + "client\nremote 192.0.2.100\nnobind\nconnect-retry 1 1\nconnect-timeout 2\n"
)

func TestRecipeServesOpenVPNAtTheVIP(t *testing.T) {
	p := newRecipePair(t, "vpn", "openvpn", "openssl", "ping")
	certificate := p.client.run(openVPNCertificate) + "\n"
	for _, h := range p.nodes() {
		h.Write("/run/vpn.pem", certificate, 0o600)
		h.Write("/etc/openvpn/server/server.conf", openVPNServer, 0o644)
		h.Write("/etc/units/openvpn-server@server.service", "ExecStart=openvpn /etc/openvpn/server/server.conf\n", 0o644)
	}
	p.startOnLAN()
	p.client.Write("/run/vpn.pem", certificate, 0o600)
	p.client.Write("/run/client.conf", openVPNClient, 0o644)
	p.client.Start("openvpn /run/client.conf")

	p.applyRecipe(`process = "openvpn"`)
	p.play(testenv.Commands(t, "docs/recipes.md", "echo multihome"))
	p.awaitMaster(p.first)

	p.first.run("systemctl stop openvpn-server@server")
	p.client.await("ping -c 1 -W 1 10.8.0.1", "PING")
}

func TestRecipeBindsAProxyToTheVIP(t *testing.T) {
	p := newRecipePair(t, "web", "haproxy", "curl")
	const proxy = `frontend web
	mode http
	bind 192.0.2.100:80
	bind [2001:db8::100]:80
	http-request return status 200 content-type text/plain string "%s answers"
`
	for _, h := range p.nodes() {
		h.Write("/etc/haproxy/haproxy.cfg", fmt.Sprintf(proxy, h.name), 0o644)
	}
	out, _ := p.second.Try("haproxy -db -f /etc/haproxy/haproxy.cfg")
	if !strings.Contains(strings.ToLower(out), "cannot assign requested address") {
		t.Errorf("without the recipe, HAProxy says\n%s", out)
	}
	p.startOnLAN()
	p.applyRecipe("ip_nonlocal_bind")
	p.applyRecipe(`process = "haproxy"`)
	p.play(testenv.Commands(t, "docs/recipes.md", "systemctl restart haproxy"))

	const request = asOnTerminal + "curl --max-time 2 http://192.0.2.100/"
	p.client.await(request, "web1 answers")
	p.first.run("systemctl stop haproxy")
	p.client.await(request, "web2 answers")
}
