package doctor

import (
	"net"
	"net/netip"
	"os/exec"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// commandInRemedy matches a command that an operator can paste. Its only group is the command.
var commandInRemedy = regexp.MustCompile(beforeCommand + `(` + commandName + ` [^;,#&>]*)`)

const (
	beforeCommand = `(?:^|, or |: |first run |then |&& )`
	commandName   = `(?:sysctl -w|nft insert|ip6?tables(?: -t \w+)? -I|ip(?: -6)? (?:address|link|route|neigh))`
)

// commandsOf returns the commands in a remedy, as the operator would type them.
func commandsOf(f Finding) (commands []string) {
	if strings.Contains(f.Remedy, "ROUTER") { // a placeholder
		return nil
	}
	networks := strings.NewReplacer("-6 route add NETWORK", "-6 route add 2001:db8:f::/64", "NETWORK", operator+"/32")
	for _, match := range commandInRemedy.FindAllStringSubmatch(f.Remedy, -1) {
		commands = append(commands, networks.Replace(match[1]))
	}
	return commands
}

// checkRemedies applies the remedies of findings, and checks that they do no harm: an operator in another network can
// still log in, and new rules of the firewall open no unrelated port.
func (w *ward) checkRemedies(found []Finding) {
	w.t.Helper()
	if !slices.ContainsFunc(found, func(f Finding) bool { return len(commandsOf(f)) > 0 }) {
		return
	}
	w.addOperator()
	own := "192.0.2.2"
	if w.hasLocalRoute(real) {
		own = real.String()
	}
	login := visit{host: w.ns, to: own + ":22"}
	reachable := w.connects(login)

	var closed []visit
	if slices.ContainsFunc(found, opensPort) {
		closed = append(closed, visit{host: w.ns, to: own + ":2222", fromPort: 80})
		if len(w.cfg.Services) > 0 && w.cfg.Services[0].NAT() {
			closed = append(closed, visit{host: w.addContainer(), to: container + ":2222", fromPort: 80})
		}
		closed = slices.DeleteFunc(closed, w.connects)
	}

	w.applyRemedies(found)
	if reachable {
		testenv.Await(w.t, "a login from another network after the remedies", func() bool { return w.connects(login) })
	}
	for _, v := range closed {
		if w.connects(v) {
			w.t.Errorf("the remedies have opened %s: %+v", v.to, found)
		}
	}
}

// opensPort reports whether a remedy adds a rule for IP packets to the firewall.
func opensPort(f Finding) bool {
	addsRule := strings.Contains(f.Remedy, "nft insert") || strings.Contains(f.Remedy, "-j ACCEPT")
	return addsRule && f.ID != "firewall-arp"
}

// The addresses of a host behind the router 192.0.2.1, and of a container of the ward.
const (
	operator  = "203.0.113.77"
	container = "172.17.0.2"
)

// addOperator makes the far end of eth0 the router, with the operator behind it.
func (w *ward) addOperator() {
	w.far.Do(w.t, func() {
		link, err := netlink.LinkByName("eth0")
		testenv.Must(w.t, err)
		testenv.Must(w.t, netlink.AddrReplace(link, parseAddr(w.t, "192.0.2.1/24")))
		testenv.Must(w.t, testenv.SetUp("lo", operator+"/32"))
	})
}

// addContainer adds a host that only the firewall of the director keeps from the operator.
func (w *ward) addContainer() *testenv.Netns {
	setGateway := func(gateway string) {
		testenv.Must(w.t, netlink.RouteReplace(&netlink.Route{Gw: net.ParseIP(gateway)}))
	}
	inside := testenv.NewNetns(w.t)
	w.ns.Connect(w.t, "docker0", inside)
	w.do(func() error { return testenv.SetUp("docker0", "172.17.0.1/16") })
	w.sysctl("net/ipv4/conf/docker0/forwarding", "1")
	inside.Do(w.t, func() {
		testenv.Must(w.t, testenv.SetUp("docker0", container+"/16"))
		setGateway("172.17.0.1")
	})
	w.far.Do(w.t, func() { setGateway("192.0.2.2") })
	inside.Settle(w.t)
	w.ns.Settle(w.t)
	return inside
}

// visit is a TCP connection of the operator.
type visit struct {
	host     *testenv.Netns
	to       string
	fromPort int // zero means any
}

// visitTimeout is the time after which a connection counts as dropped.
const visitTimeout = 100 * time.Millisecond

// connects reports whether a visit succeeds. The kernel keeps the time, so that a busy test does not miss an answer.
func (w *ward) connects(v visit) (connected bool) {
	to := netip.MustParseAddrPort(v.to)
	var server net.Listener
	var err error
	v.host.Do(w.t, func() { server, err = net.ListenTCP("tcp4", &net.TCPAddr{Port: int(to.Port())}) })
	if err == nil { // otherwise the ward has its own server there
		defer server.Close()
	}
	w.far.Do(w.t, func() {
		socket, err := unix.Socket(unix.AF_INET, unix.SOCK_STREAM|unix.SOCK_CLOEXEC, 0)
		testenv.Must(w.t, err)
		defer unix.Close(socket)
		timeout := unix.NsecToTimeval(visitTimeout.Nanoseconds())
		testenv.Must(w.t, unix.SetsockoptTimeval(socket, unix.SOL_SOCKET, unix.SO_SNDTIMEO, &timeout))
		testenv.Must(w.t, unix.SetsockoptInt(socket, unix.SOL_SOCKET, unix.SO_REUSEADDR, 1))
		from := &unix.SockaddrInet4{Addr: netip.MustParseAddr(operator).As4(), Port: v.fromPort}
		testenv.Must(w.t, unix.Bind(socket, from))
		for err = unix.EINTR; err == unix.EINTR; {
			err = unix.Connect(socket, &unix.SockaddrInet4{Addr: to.Addr().As4(), Port: int(to.Port())})
		}
		connected = err == nil
	})
	return connected
}

// applyRemedies runs the commands in the remedies of findings, and again if that leads to new remedies. It then checks
// that these findings are gone.
func (w *ward) applyRemedies(found []Finding) {
	w.t.Helper()
	const maxRounds = 12
	for range maxRounds {
		done := map[string]string{} // the commands that ran, by the ID of their finding
		for _, f := range found {
			if done[f.ID] != "" {
				continue
			}
			for _, command := range commandsOf(f) {
				w.run(command)
				done[f.ID] = command
			}
		}
		if len(done) == 0 {
			return
		}
		before := found
		found = w.examine()
		for _, f := range found {
			command, treated := done[f.ID]
			unchanged := slices.Contains(before, f)
			if treated && unchanged {
				w.t.Errorf("after %q there is still %+v", command, f)
				return
			}
		}
	}
	w.t.Errorf("remedies without end: %+v", found)
}

// run runs a command in the namespace.
func (w *ward) run(command string) {
	w.t.Helper()
	words := strings.Fields(command)
	if words[0] == "sysctl" {
		for _, setting := range words[2:] { // after "sysctl -w"
			key, value, _ := strings.Cut(setting, "=")
			path := strings.NewReplacer(".", "/", "/", ".").Replace(key) // sysctl(8) swaps dots and slashes
			set := func() error { return netif.WriteSysctl(path, value) }
			name, ofIPVS := strings.CutPrefix(key, "net.ipv4.vs.")
			switch {
			case ofIPVS && w.ipvs != nil:
				w.ipvs[name] = value
			case strings.HasPrefix(key, "net.netfilter."):
				w.inInitialNamespace(set) // a global parameter
			default:
				w.do(set)
			}
		}
		return
	}
	path := testenv.Tool(w.t, words[0])
	w.do(func() error {
		out, err := exec.Command(path, words[1:]...).CombinedOutput()
		if err != nil {
			w.t.Logf("%s: %s", command, out)
		}
		return err
	})
}
