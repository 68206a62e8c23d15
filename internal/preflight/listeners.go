package preflight

import (
	"cmp"
	"fmt"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// localServers holds the server sockets that are listening on this host, by protocol.
type localServers struct {
	tcp, udp []facts.Server
	// These are set if ip_nonlocal_bind is known to be off, so that a server can't bind a VIP on the backup.
	localOnly4, localOnly6 bool
}

// readLocalServers returns the servers on this host. After an error, the lists may be incomplete.
func readLocalServers() (localServers, error) {
	tcp, tcpErr := facts.Servers()
	udp, udpErr := facts.UDPServers()
	isOff := func(path string) bool {
		value, err := netif.ReadSysctl(path)
		return err == nil && value == "0"
	}
	return localServers{
		tcp:        tcp,
		udp:        udp,
		localOnly4: isOff("net/ipv4/ip_nonlocal_bind"),
		localOnly6: isOff("net/ipv6/ip_nonlocal_bind"),
	}, cmp.Or(tcpErr, udpErr)
}

// bindsOnlyLocal reports whether ip_nonlocal_bind is known to be off for a's IP family, so that a server can only bind
// a while this host has that address.
func (l localServers) bindsOnlyLocal(a netip.Addr) bool {
	if a.Is6() {
		return l.localOnly6
	}
	return l.localOnly4
}

// nonlocalBind returns the kernel parameter that lets a server bind an address that the host doesn't have.
func nonlocalBind(a netip.Addr) string {
	if a.Is6() {
		return "net.ipv6.ip_nonlocal_bind"
	}
	return "net.ipv4.ip_nonlocal_bind"
}

// OthersOnPort returns the other servers that use the same port as s. If there are any, s can't listen on all
// addresses. A socket whose owner is unknown counts as another server's.
func OthersOnPort(s facts.Server, servers []facts.Server) []facts.Server {
	return slicesx.Filter(servers, func(other facts.Server) bool {
		sameProgram := other.Program == s.Program && other.Program != ""
		return other.At.Port() == s.At.Port() && other.At != s.At && !sameProgram
	})
}

// ListensOnly returns a clause that gives every address at which a server's program listens on its port. name is what
// to call the server, and may be empty.
func ListensOnly(name string, s facts.Server, servers []facts.Server) string {
	var places []string
	for _, other := range servers {
		if other.Program == s.Program && other.At.Port() == s.At.Port() {
			places = slicesx.Include(places, other.At.String())
		}
	}
	return fmt.Sprintf("%s listens only on %s", cmp.Or(name, "a server"), phrase.And(places))
}

// HowToListen returns the change that makes a server accept connections to an address on both nodes, without colliding
// with the other servers. The address is either a VIP or the loopback address that a tracker checks.
func HowToListen(s facts.Server, at netip.Addr, servers []facts.Server) string {
	port := s.At.Port()
	others := OthersOnPort(s, servers)
	if len(others) == 0 {
		if at.Is6() {
			return listenOnIPv6(s.Program, port)
		}
		return listenEverywhere(s.Program, port)
	}

	because := func(other facts.Server) string {
		return fmt.Sprintf("because %s listens on %s", cmp.Or(other.Program, "another server"), other.At)
	}
	if other, taken := slicesx.Find(others, func(o facts.Server) bool { return o.Accepts(at) }); taken {
		return "give it another port, " + because(other)
	}
	advice := fmt.Sprintf("add a listener on %s", netip.AddrPortFrom(at, port))
	if !at.IsLoopback() {
		advice += " and set " + nonlocalBind(at) + " = 1"
	}
	return fmt.Sprintf("%s (it can't listen on all addresses, %s)", advice, because(others[0]))
}

// listenEverywhere returns advice on making a server listen on all addresses, in the program's own syntax if we know
// it.
func listenEverywhere(program string, port uint16) string {
	settings := map[string]string{
		"haproxy": "bind *:",
		"nginx":   "listen ",
		"apache2": "Listen ",
		"httpd":   "Listen ",
	}
	if setting, known := settings[program]; known {
		return fmt.Sprintf("use %s%d", setting, port)
	}
	return "configure it to listen on all addresses"
}

// listenOnIPv6 returns advice on making a server listen on all IPv6 addresses.
func listenOnIPv6(program string, port uint16) string {
	switch program {
	case "haproxy":
		return fmt.Sprintf("for IPv6, use bind :::%d v4v6", port)
	case "nginx":
		return fmt.Sprintf("for IPv6, add listen [::]:%d", port)
	}
	return "configure it to listen on all IPv6 addresses"
}
