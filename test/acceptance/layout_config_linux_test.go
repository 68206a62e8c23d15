package acceptance

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// The clients always reach the VIP on eth0. If VRRP runs on another interface, that's eth1, which also leads to the
// real servers. The address in "also" is on eth2.
var (
	frontNetwork  = netip.MustParseAddr("192.0.2.0")
	innerNetwork  = netip.MustParseAddr("10.1.0.0")
	alsoNetwork   = netip.MustParseAddr("10.2.0.0")
	remoteNetwork = netip.MustParseAddr("203.0.113.0") // behind the router, for TUN

	layoutVIP = hostIn(frontNetwork, 100)
)

// hostIn returns the address in a /24 network that ends with a number.
func hostIn(network netip.Addr, number int) netip.Addr {
	octets := network.As4()
	octets[3] = byte(number)
	return netip.AddrFrom4(octets)
}

// row returns the layout as a row of the acceptance table.
func (l layout) row() row {
	return row{
		name:      l.String(),
		layout:    l,
		dualStack: !l.has(onlyIPv4),
		file:      func(testing.TB) string { return l.vrrpTable() + l.serviceTables() },
	}
}

// nodeAddresses returns the nodes' own addresses in a network, in the order web1, web2 and web3.
func (l layout) nodeAddresses(network netip.Addr) []netip.Addr {
	addresses := []netip.Addr{hostIn(network, 2), hostIn(network, 3)}
	if !l.has(twoNodes) {
		addresses = append(addresses, hostIn(network, 4))
	}
	return addresses
}

// vrrpLink returns the interface and the network on which the nodes hold their election.
func (l layout) vrrpLink() (ifname string, network netip.Addr) {
	if l.has(vipOnVRRP) {
		return "eth0", frontNetwork
	}
	return "eth1", innerNetwork
}

// serverAddresses returns the addresses of the real servers. A proxy only uses the first.
func (l layout) serverAddresses() []netip.Addr {
	_, network := l.vrrpLink()
	switch {
	case l.has(jobNAT):
		network = innerNetwork
	case l.has(jobTUN):
		network = remoteNetwork
	case l.has(jobNodes):
		return l.nodeAddresses(network)
	}
	return []netip.Addr{hostIn(network, 11), hostIn(network, 12)}
}

// secondPort is the port of the second service, which has a real server of its own.
const secondPort = 443

// secondJob returns the second service's forwarding mode, or "" if there's only one service. Of the two services, one
// always has its replies pass through the master, and the other doesn't.
func (l layout) secondJob() trait {
	switch {
	case !l.has(mixedServices) || l.has(jobProxy):
		return ""
	case l.has(jobNAT, jobSNAT):
		return jobDR
	}
	return jobNAT
}

// secondServer returns the address of the second service's real server.
func (l layout) secondServer() netip.Addr {
	_, network := l.vrrpLink()
	if l.secondJob() == jobNAT {
		network = innerNetwork
	}
	return hostIn(network, 13)
}

// usesNAT reports whether either service uses nat, so that the inner network's gateway address is a VIP.
func (l layout) usesNAT() bool { return l.has(jobNAT) || l.secondJob() == jobNAT }

// inServedFamilies returns IPv4 addresses, their IPv6 twins or both, depending on what the clients use.
func (r row) inServedFamilies(addresses ...netip.Addr) (all []netip.Addr) {
	if !r.layout.has(onlyIPv6) {
		all = append(all, addresses...)
	}
	if r.dualStack {
		all = append(all, slicesx.Map(addresses, twin)...)
	}
	return all
}

// tomlList formats each address in the served families, and returns them as the elements of a TOML array.
func (l layout) tomlList(format func(netip.Addr) string, addresses ...netip.Addr) string {
	return strings.Join(slicesx.Map(l.row().inServedFamilies(addresses...), format), ", ")
}

func quoted(a netip.Addr) string { return strconv.Quote(a.String()) }

// vips formats a VIP in the served families, with "dev" unless it's on the VRRP interface.
func (l layout) vips(address netip.Addr, ifname string) string {
	dev := " dev " + ifname
	if vrrpInterface, _ := l.vrrpLink(); ifname == vrrpInterface {
		dev = ""
	}
	return l.tomlList(func(a netip.Addr) string { return strconv.Quote(inNetwork(a).String() + dev) }, address)
}

// addressLists returns the elements of the settings addresses and also. With vmac, the config only accepts a VIP on
// another interface in also, and then it may need a spare VIP to advertise.
func (l layout) addressLists() (advertised, also []string) {
	vrrpInterface, network := l.vrrpLink()
	place := func(address netip.Addr, ifname string) {
		if l.has(viaVMAC) && ifname != vrrpInterface {
			also = append(also, l.vips(address, ifname))
		} else {
			advertised = append(advertised, l.vips(address, ifname))
		}
	}
	place(layoutVIP, "eth0")
	if l.usesNAT() {
		place(hostIn(innerNetwork, 1), "eth1")
	}
	if len(advertised) == 0 || l.hasSNATSource() {
		place(hostIn(network, 100), vrrpInterface)
	}
	if l.has(withAlso) {
		also = append(also, l.vips(hostIn(alsoNetwork, 100), "eth2"))
	}
	return advertised, also
}

// hasSNATSource reports whether the real servers of a snat service are outside the VIP's network, so that haldir check
// asks for a source address in theirs.
func (l layout) hasSNATSource() bool { return l.has(jobSNAT) && !l.has(vipOnVRRP) }

// vrrpTable follows the production guide, except that it keeps the default interval, which also suits the test VM.
func (l layout) vrrpTable() string {
	ifname, network := l.vrrpLink()
	advertised, also := l.addressLists()
	lines := []string{
		"[[vrrp]]", `name = "web"`, fmt.Sprintf("interface = %q", ifname), "router_id = 100",
		"addresses = [" + strings.Join(advertised, ", ") + "]", `hmac = "enforce"`,
	}
	if !l.has(jobNodes) {
		lines = append(lines, `linger = "30s"`)
	}
	if len(also) > 0 {
		lines = append(lines, "also = ["+strings.Join(also, ", ")+"]")
	}
	add := func(t trait, more ...string) {
		if l.has(t) {
			lines = append(lines, more...)
		}
	}
	defaultRoute := func(a netip.Addr) string { return fmt.Sprintf(`"default via %s dev eth0"`, a) }
	add(twoNodes, "priority = { web1 = 150, web2 = 100 }", `preempt_delay = "10s"`)
	add(threeNodes, "priority = { web1 = 150, web2 = 100, web3 = 50 }", `preempt_delay = "10s"`)
	add(threeEqual, "priority = { web1 = 100, web2 = 100, web3 = 100 }", "preempt = false")
	add(vipOnBare, "routes = ["+l.tomlList(defaultRoute, hostIn(frontNetwork, 1))+"]")
	add(viaPeers, "peers = ["+l.tomlList(quoted, l.nodeAddresses(network)...)+"]")
	// haldir check asks whether an interface without a VIP is a direct cable.
	if !l.has(vipOnVRRP, jobSNAT) && !l.usesNAT() {
		lines = append(lines, "without_carrier = false")
	}
	add(viaVMAC, "vmac = true")
	add(jobProxy, `track = [{ check = { type = "http", port = 80, path = "/health" }, every = "300ms", timeout = "1s" }]`,
		"keep_if_all_down = true")
	return strings.Join(lines, "\n") + "\n"
}

const layoutService = `
[[service]]
name = %q
listen = [%s]
forward = %q
load = %q
check = %s
real = [%s]
`

func (l layout) serviceTables() string {
	if l.has(jobProxy) {
		return ""
	}
	forward, load := l[0], "always"
	if l.has(jobNodes) {
		forward, load = jobDR, "master"
	}
	service := func(name string, port uint16, forward trait, check string, servers ...netip.Addr) string {
		listen := func(a netip.Addr) string { return strconv.Quote(netip.AddrPortFrom(a, port).String()) }
		real := func(a netip.Addr) string { return fmt.Sprintf("{ address = %q }", a) }
		return fmt.Sprintf(layoutService,
			name, l.tomlList(listen, layoutVIP), forward, load, check, l.tomlList(real, servers...))
	}

	text := service("web", 80, forward, `{ type = "http", port = 80, path = "/health" }`, l.serverAddresses()...)
	if l.hasSNATSource() {
		text += "snat_source = [" + l.tomlList(quoted, hostIn(innerNetwork, 100)) + "]\n"
	}
	if l.has(jobNodes) {
		// With DR, a refused connection counts as active for a minute. The story has so few clients for three servers
		// that wlc would pass over one that has just recovered.
		text += "scheduler = \"wrr\"\n"
	}
	if l.secondJob() != "" {
		text += service("second", secondPort, l.secondJob(), `{ type = "tcp" }`, l.secondServer())
	}
	syncInterface, _ := l.vrrpLink()
	if l.usesNAT() {
		syncInterface = "eth1"
	}
	return text + fmt.Sprintf("\n[connection_sync]\ninterface = %q\nid = 100\n", syncInterface)
}

// statefulInput drops whatever it doesn't allow, and invalid packets, as ufw and firewalld do. It opens the ports in
// the production guide's tables.
const statefulInput = `
	chain input {
		type filter hook input priority 0; policy drop
		iif lo accept
		meta l4proto { icmp, ipv6-icmp } accept
		ct state established,related accept
		%s
		meta l4proto vrrp accept
		ip saddr { %s } meta l4proto { tcp, udp } th dport { 8848, 9513 } accept
		ip6 saddr { fe80::/10, %s } meta l4proto { tcp, udp } th dport 9513 accept
	}`

const statefulForward = `
	chain forward {
		type filter hook forward priority 0; policy drop
		ct state established,related accept
		ct state invalid drop
		%s
	}`

// innerInterfaces includes those on which packets for a virtual MAC arrive.
const innerInterfaces = `{ "eth1", "vr4.100.eth1", "vr6.100.eth1" }`

// gatewayInput trusts the inner network, and stops DR clients if net.ipv4.vs.conntrack is on. haldir warns if the last
// rule is missing, because the packets that close a balanced connection are invalid to conntrack.
const gatewayInput = `iifname ` + innerInterfaces + ` accept
		ct state new tcp dport { 80, 443 } accept
		tcp flags & (fin | rst) != 0 tcp dport { 80, 443 } accept`

// gatewayForward names interfaces, so a test packet on any other interface gets a different answer than a client's.
const gatewayForward = `
	chain forward {
		type filter hook forward priority 0; policy drop
		ct state established,related accept
		iifname ` + innerInterfaces + ` oifname eth0 accept
	}
	chain postrouting {
		type nat hook postrouting priority srcnat
		ip saddr 10.1.0.0/24 oifname eth0 masquerade
	}`

// trackingTable keeps conntrack running while the firewall is restarted. Otherwise the firewall itself would drop
// packets of the connections that it had lost track of.
const trackingTable = `
table inet tracking {
	chain input {
		type filter hook input priority 0
		ct state new accept
	}
}
`

func (l layout) hasFirewall() bool { return l.has(stateful, asGateway) }

// firewallRules returns the nodes' ruleset. It leaves the network of the address in "also" closed to the other nodes,
// because haldir doesn't need that network.
func (l layout) firewallRules() string {
	clientsIn := "ct state invalid drop; tcp dport { 80, 443 } accept"
	chains := fmt.Sprintf(statefulForward, "")
	switch {
	case l.has(asGateway) && l.secondJob() == jobDR && l.has(jobSNAT): // snat always turns on conntrack
		chains = gatewayForward
	case l.has(asGateway):
		clientsIn = gatewayInput
		chains = gatewayForward
	case l.usesNAT():
		chains = fmt.Sprintf(statefulForward, "iifname != eth0 tcp sport { 80, 443 } accept")
	}
	if l.has(stateful) {
		nodes := append(l.nodeAddresses(frontNetwork), l.nodeAddresses(innerNetwork)...)
		join := func(addresses []netip.Addr) string {
			return strings.Join(slicesx.Map(addresses, netip.Addr.String), ", ")
		}
		chains += fmt.Sprintf(statefulInput, clientsIn, join(nodes), join(slicesx.Map(nodes, twin)))
	}
	return "table inet wall {" + chains + "\n}" + trackingTable
}

func TestEveryLayoutHasAValidConfig(t *testing.T) {
	for seed := range uint64(10) {
		for _, l := range spread(seed) {
			t.Run(l.String(), func(t *testing.T) { l.row().read(t) })
		}
	}
}
