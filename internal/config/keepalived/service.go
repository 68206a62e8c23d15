package keepalived

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// service is a virtual_server as a [[service]] table.
type service struct {
	*block
	label     string // its snmp_name, or a name from its group or mark; empty if it has none
	protocol  string
	scheduler string // empty for the default
	forward   forwarding.Mode
	port      string // of the first listener
	real      []*real

	byDestination map[string]*real // see destination

	addresses []netip.Addr // the addresses on which it listens
	byMark    bool         // the file selects its packets by a firewall mark, not by an address
	stopHook  *statement   // the program that stops keepalived if the service fails, or nil
}

// loadAlways sets load = "always", with a comment that gives the reason.
func (svc *service) loadAlways(at Place) {
	it := svc.text(at, "load", "always")
	it.comment = "also on the backup, as in keepalived"
}

// allPorts is the port of a listener for every port.
const allPorts = "1-65535"

// virtualServer translates a virtual_server. It returns nil if that has no real server.
func (t *translator) virtualServer(s *statement) *service {
	reals := s.all("real_server")
	if len(reals) == 0 {
		t.notes.todo(s.Place, s.text(), "has no real server, so it was left out")
		s.markAllUsed()
		return nil
	}

	svc := &service{
		block:         newBlock(s.Place, "[[service]]"),
		label:         s.get("snmp_name").arg(0),
		byDestination: map[string]*real{},
	}
	svc.text(s.Place, "name", "")
	t.listen(s, svc)
	t.protocol(s, svc)
	t.leaveOutRepetition(s, svc)

	lost := s.get("quorum_down")
	down := t.sharedProgram(reals, "notify_down")
	for _, program := range []*statement{lost, down} {
		if t.stopsKeepalived(program) {
			svc.stopHook = program
		}
	}

	servers := t.realServers(s, svc)
	sorry := t.sorryServer(s, svc)
	t.forwarding(s, svc, servers, sorry)
	t.scheduling(s, svc)
	t.persistence(s, svc)
	for _, server := range servers {
		if r := t.real(s, server, svc); r != nil {
			svc.real = append(svc.real, r)
			svc.byDestination[svc.destination(server)] = r
		}
	}
	t.pool(s, svc, sorry)

	t.hooks(s.Place, svc.block, "[service.notify]",
		hook{"quorum_lost", lost},
		hook{"quorum_regained", s.get("quorum_up")},
		hook{"real_down", down},
		hook{"real_up", t.sharedProgram(reals, "notify_up")},
	)

	svc.shareChecks()
	for _, r := range svc.real {
		svc.tables = append(svc.tables, r.block)
	}
	t.services = append(t.services, svc)
	return svc
}

func (t *translator) protocol(s *statement, svc *service) {
	line := t.lastValid(s.all("protocol"), "TCP, UDP or SCTP", func(line *statement) bool {
		return slices.Contains([]string{"tcp", "udp", "sctp"}, strings.ToLower(line.arg(0)))
	})
	svc.protocol = strings.ToLower(line.arg(0))
	if svc.protocol == "" && !svc.byMark {
		svc.protocol = "udp"
		t.notes.todo(s.Place, s.text(),
			"has no protocol, so keepalived uses UDP: if clients use TCP, remove protocol = \"udp\"")
	}
	if svc.protocol != "tcp" && svc.protocol != "" {
		svc.text(s.Place, "protocol", svc.protocol)
	}
}

// leaveOutRepetition turns a service into a comment if an earlier one has the same listeners.
func (t *translator) leaveOutRepetition(s *statement, svc *service) {
	if svc.leftOut != "" {
		return
	}
	if t.listeners == nil {
		t.listeners = map[string]Place{}
	}
	first, repeated := t.listeners[svc.key()]
	if !repeated {
		t.listeners[svc.key()] = s.Place
		return
	}
	svc.leftOut = "it repeats the virtual_server of " + first.String()
	for _, r := range s.named("real_server") {
		t.notes.todo(r.Place, r.text(),
			"gets no clients, because its virtual_server repeats that of %v: "+
				"keepalived uses the servers of both, so move this one into the first service", first)
	}
}

// listen translates what a virtual server listens on: an address with a port, a group of them, or a mark.
func (t *translator) listen(s *statement, svc *service) {
	switch s.arg(0) {
	case "fwmark":
		t.listenMark(s, s.arg(1), svc)
	case "group":
		t.listenGroup(s, svc)
	default:
		t.listener(s, s.arg(0), s.arg(1), svc)
	}
}

// listenGroup translates the virtual_server_group that s names.
func (t *translator) listenGroup(s *statement, svc *service) {
	groups := t.root.all("virtual_server_group")
	group := firstOf(groups, func(g *statement) bool { return g.arg(0) == s.arg(1) })
	if group == nil {
		svc.leftOut = "there is no virtual_server_group " + s.arg(1)
		t.notes.todo(s.Place, s.text(), "there is no such group, so keepalived ignores it")
		return
	}
	svc.label = s.arg(1)
	var marks []*statement
	for _, m := range group.items() {
		p, err := netip.ParsePrefix(m.name)
		isNetwork := err == nil
		switch {
		case m.name == "fwmark":
			marks = append(marks, m)
		case !isNetwork:
			t.listener(m, m.name, m.arg(0), svc)
		case p == p.Masked():
			t.listener(m, rangeOf(p), m.arg(0), svc)
		default:
			t.notes.todo(m.Place, m.name, "not the first address of its network, so keepalived ignores it")
		}
	}
	if len(svc.addresses) > 0 {
		svc.leftOut = "" // only the invalid lines were left out
	}
	for _, m := range marks {
		listens := len(svc.addresses) > 0 || svc.byMark
		if !listens {
			t.listenMark(m, m.arg(0), svc)
			continue
		}
		t.notes.todo(m.Place, m.text(),
			"this file does not show which addresses and ports have the mark: add them to listen")
	}
}

// listenMark translates a service for packets with a firewall mark.
func (t *translator) listenMark(s *statement, mark string, svc *service) {
	svc.byMark = true
	svc.label = cmp.Or(svc.label, "mark-"+mark)
	svc.set(s.Place, "fwmark", mark)
	svc.leftOut = "write into listen the addresses and ports to which your firewall gives mark " + mark
	svc.add(s.Place, "listen", `"ADDRESS:PORT"`)
	t.notes.todo(s.Place, "fwmark "+mark,
		"is a comment in the result, because this file does not show which addresses and ports have the mark: "+
			"write them into listen, as shown by iptables-save or nft list ruleset. "+
			"haldir sets the mark itself, so remove your rule at the switch")
}

// listener adds an address, or a range of them, with its port.
func (t *translator) listener(s *statement, address, port string, svc *service) {
	low, high, isRange := strings.Cut(bareAddress(address), "-")
	first, err := netip.ParseAddr(low)
	isAddress := err == nil
	last := first
	if isAddress && isRange {
		last = rangeEnd(first, high)
	}
	text := strings.TrimSpace(address + " " + port)
	port, isPort := parsePort(port)
	if !isAddress || !last.IsValid() || !isPort {
		svc.leftOut = text + " is not an address and a port"
		t.notes.todo(s.Place, text, "not an address and a port, so keepalived ignores it")
		return
	}
	if port == "" {
		port = allPorts
		if svc.item("fwmark") == nil {
			svc.number(s.Place, "fwmark", t.freeMark())
		}
	}
	svc.port = cmp.Or(svc.port, port)

	const maxAddresses = 1024
	inRange := func(a netip.Addr) bool { return a.IsValid() && a.Compare(last) <= 0 }
	for a := first; inRange(a) && len(svc.addresses) < maxAddresses; a = a.Next() {
		svc.addresses = append(svc.addresses, a)
	}
	text = bracketed(first)
	if last != first {
		text += "-" + bracketed(last)
	}
	svc.add(s.Place, "listen", quote(text+":"+port))
}

// bracketed returns an address as it is written before a port.
func bracketed(a netip.Addr) string {
	if a.Is6() {
		return "[" + a.String() + "]"
	}
	return a.String()
}

// freeMark returns a firewall mark that no virtual server has.
func (t *translator) freeMark() int {
	used := map[string]bool{}
	roots := append([]*statement{t.root}, t.others...)
	for _, root := range roots {
		for _, s := range root.named("virtual_server") {
			used[s.arg(1)] = true
		}
		for _, g := range root.named("virtual_server_group") {
			for _, m := range g.named("fwmark") {
				used[m.arg(0)] = true
			}
		}
	}
	t.lastMark++
	for used[strconv.Itoa(t.lastMark)] {
		t.lastMark++
	}
	return t.lastMark
}

// rangeOf returns a network as a range of all its addresses.
func rangeOf(p netip.Prefix) string {
	last := p.Addr().AsSlice()
	for i := p.Bits(); i < p.Addr().BitLen(); i++ {
		last[i/8] |= 0x80 >> (i % 8) // set host bit i, counted from the left
	}
	to, _ := netip.AddrFromSlice(last)
	return p.Addr().String() + "-" + to.String()
}

// rangeEnd returns the end of a range. In keepalived's syntax, high is only the last part of that address.
func rangeEnd(first netip.Addr, high string) netip.Addr {
	if a, err := netip.ParseAddr(high); err == nil {
		return a
	}
	text := first.String()
	lastPart := strings.LastIndexAny(text, ".:") + 1
	a, _ := netip.ParseAddr(text[:lastPart] + high)
	return a
}

// schedulers are those that keepalived knows.
var schedulers = strings.Fields("rr wrr lc wlc lblc lblcr sh mh dh fo ovf sed nq twos")

// scheduling translates the scheduler and its flags.
func (t *translator) scheduling(s *statement, svc *service) {
	scheduler := t.lastValid(s.all("lvs_sched", "lb_algo"), "a scheduler", func(line *statement) bool {
		return slices.Contains(schedulers, line.arg(0))
	})
	svc.copy("scheduler", scheduler)
	name := scheduler.arg(0)
	svc.scheduler = name
	for _, owner := range []string{"sh", "mh"} {
		var lines []*statement
		if name == owner {
			lines = append(lines, scheduler)
		}
		for _, f := range t.after(s, lines, "lvs_sched "+owner, owner+"-port", owner+"-fallback") {
			svc.add(f.Place, "scheduler_flags", quote(f.name))
		}
	}
	for _, f := range s.all("flag-1", "flag-2") {
		suffixes := map[string]string{"flag-1": "-fallback", "flag-2": "-port"}
		if name == "sh" || name == "mh" {
			svc.add(f.Place, "scheduler_flags", quote(name+suffixes[f.name]))
		} else {
			t.notes.differs(f.Place, f.name, "has no effect with this scheduler, so it was left out")
		}
	}
}

// persistence translates how clients stay on a server.
func (t *translator) persistence(s *statement, svc *service) {
	const defaultTime = 6 * time.Minute // of keepalived
	var d time.Duration
	if t.persistenceMask(s, svc) || svc.port == allPorts { // keepalived requires persistence for all ports
		d = defaultTime
	}
	valid := numberRule{low: 1, high: 31 * 24 * 3600}
	isOff := func(line *statement) bool { return line.arg(0) == "0" } // as many guides write it
	for _, line := range slices.DeleteFunc(s.all("persistence_timeout"), isOff) {
		if len(line.args) == 0 {
			d = defaultTime
		} else if _, seconds := t.lastNumber([]*statement{line}, valid); seconds > 0 {
			d = time.Duration(seconds) * time.Second
		}
	}
	if d > 0 {
		svc.duration(s.Place, "persistence", d)
		t.reportWeightZero(s)
	}
	svc.copy("persistence_engine", s.get("persistence_engine"))
	if o := s.get("ops"); o != nil {
		svc.set(o.Place, "one_packet", "true")
	}
}

// reportWeightZero notes that the clients of a persistent service leave a server with weight 0. Neither keepalived nor
// ipvsadm changes expire_quiescent_template, and their input doesn't show whether the operator has.
func (t *translator) reportWeightZero(s *statement) {
	kind := Differs
	if t.root == nil { // the heading of Differs names keepalived
		kind = Do
	}
	t.notes.add(kind, s.Place, "persistence",
		"haldir moves persistent clients off a server with weight 0, while the kernel's default keeps them there. "+
			"If you retire servers by setting weight 0 and waiting for their sessions to finish, "+
			"set expire_quiescent_template = false under [ipvs] (docs/ipvs.md)")
}

// persistenceMask translates persistence_granularity, and reports whether there is a valid one.
func (t *translator) persistenceMask(s *statement, svc *service) bool {
	isIPv6 := len(svc.addresses) > 0 && svc.addresses[0].Is6()
	prefixLength := numberRule{low: 1, high: 128}
	line := t.lastValid(s.all("persistence_granularity"), "a mask for this address", func(line *statement) bool {
		text := line.arg(0)
		if isIPv6 {
			_, valid := prefixLength.read(text)
			return valid
		}
		return text != "" && text == leading(text, digits+".")
	})
	if line == nil {
		return false
	}

	length, isLength := prefixLength.read(line.arg(0))
	mask, _ := netip.ParseAddr(line.arg(0))
	ones, _ := net.IPMask(mask.AsSlice()).Size() // zero unless it is a mask
	switch {
	case isLength && (isIPv6 || svc.byMark):
		svc.number(line.Place, "persistence_prefix", int(length))
	case ones > 0:
		svc.copy("persistence_mask", line)
	default:
		t.notes.todo(line.Place, line.text(),
			"was left out, because a mask needs 1 to 32 leading bits, so %s now spreads its clients: "+
				"for one server at a time, see docs/ipvs.md", s.text())
		return true
	}
	if s.arg(0) == "group" && !svc.byMark {
		t.notes.differs(line.Place, line.name, "now takes effect: keepalived 2.2.7 ignores the mask for a group")
	}
	return true
}

// sharedProgram returns the program that all real servers of a service share, because haldir has one per
// service.
func (t *translator) sharedProgram(reals []*statement, name string) *statement {
	var first *statement
	for _, r := range reals {
		line := r.get(name)
		switch {
		case line == nil: // this server names no program
		case first == nil:
			first = line
		case !slices.Equal(line.args, first.args):
			t.notes.todo(line.Place, line.text(),
				"was left out, because all real servers of a service share one program, that of line %d: "+
					"HALDIR_REAL contains the address of the server", first.Line)
		}
	}
	return first
}

// portNames are names for services with a well-known port.
var portNames = map[string]string{
	"21":   "ftp",
	"22":   "ssh",
	"25":   "smtp",
	"53":   "dns",
	"80":   "web",
	"110":  "pop3",
	"143":  "imap",
	"389":  "ldap",
	"443":  "https",
	"465":  "smtps",
	"514":  "syslog",
	"587":  "submission",
	"636":  "ldaps",
	"993":  "imaps",
	"995":  "pop3s",
	"1812": "radius",
	"3306": "mysql",
	"5432": "postgresql",
	"5672": "amqp",
	"6379": "redis",
	"6443": "kubernetes",
}

// nameServices names each service after its port. If several services have the same port, it appends the address or the
// protocol to the name.
func (t *translator) nameServices() {
	names := make([]string, len(t.services))
	ambiguous := map[string]bool{} // services with different addresses have this name
	for i, svc := range t.services {
		fallback := "port-" + svc.port
		if svc.port == "" || svc.port == allPorts {
			fallback = "service"
		}
		names[i] = cmp.Or(validName(svc.label), portNames[svc.port], fallback)
		firstWithName := slices.Index(names, names[i])
		if !slices.Equal(t.services[firstWithName].addresses, svc.addresses) {
			ambiguous[names[i]] = true
		}
	}

	taken := map[string]bool{}
	for i, svc := range t.services {
		name := names[i]
		if ambiguous[name] && len(svc.addresses) > 0 {
			address := strings.ReplaceAll(svc.addresses[0].String(), ":", "-")
			name += "-" + validName(address)
		}
		if taken[name] && svc.protocol != "" {
			name += "-" + svc.protocol
		}
		base := name
		for n := 2; taken[name]; n++ {
			name = base + "-" + strconv.Itoa(n)
		}
		taken[name] = true
		svc.item("name").values[0] = quote(name)
	}
}

// assignAddresses finds the service addresses that belong to no instance. It adds them to a virtual router, because a
// service needs a node that holds its addresses.
func (t *translator) assignAddresses() {
	if len(t.routers) == 0 {
		isKept := func(svc *service) bool { return svc.leftOut == "" }
		if !slices.ContainsFunc(t.services, isKept) {
			return
		}
		t.routers = []*router{newDefaultRouter(t.services[0].Place)}
		t.notes.todo(t.services[0].Place, "addresses",
			"belong to no vrrp_instance, so they are in a new [[vrrp]] table, "+
				"and only one node at a time has them: see its comment. "+
				"If routes (OSPF, BGP) lead clients to several nodes today, use [[anycast]] instead (docs/anycast.md)")
		fromKeepalived := t.root != nil
		if fromKeepalived {
			for _, svc := range t.services {
				svc.loadAlways(svc.Place)
			}
		}
	}

	held := t.heldAddresses()
	for _, svc := range t.services {
		for _, a := range svc.addresses {
			if held[a] || svc.leftOut != "" {
				continue
			}
			held[a] = true
			r := t.routerWith(func(p netip.Prefix) bool { return p.Contains(a) })
			single := netip.PrefixFrom(a, a.BitLen())
			text := quote(single.String())
			if r.instance == "" { // the new router from above
				r.add(svc.Place, r.keyForNext(a), text)
				continue
			}
			r.add(svc.Place, "also", text)
			r.item("also").comment = "the master now takes addresses of services that no vrrp_instance had: see the report"
			t.notes.todo(svc.Place, a.String(),
				"belongs to no vrrp_instance, so the master will now take it and announce it, by the line also = [...]. "+
					"If the network configuration or a script gives it to a node today, end that when you switch that node. "+
					"If no node has it, it may belong to another machine: delete it from that line, and delete its service")
		}
	}
}

// heldAddresses returns the addresses of all instances.
func (t *translator) heldAddresses() map[netip.Addr]bool {
	held := map[netip.Addr]bool{}
	for _, r := range t.routers {
		for _, p := range r.addresses {
			held[p.Addr()] = true
		}
	}
	return held
}

// maxAdvertised is how many addresses of one family a new virtual router advertises. So many IPv6 addresses still
// fit into one frame.
const maxAdvertised = 64

// keyForNext returns the key that takes a further address of a new virtual router.
func (r *router) keyForNext(a netip.Addr) string {
	sameFamily := func(text string) bool {
		isIPv6 := strings.Contains(text, ":")
		return isIPv6 == a.Is6()
	}
	family := slicesx.Filter(r.list("addresses"), sameFamily)
	if len(family) < maxAdvertised {
		return "addresses"
	}
	return "also"
}

// newDefaultRouter returns a new virtual router for addresses that belong to no instance.
func newDefaultRouter(at Place) *router {
	r := &router{block: newBlock(at, "[[vrrp]]"), id: 51, priority: 100}
	r.comment = "This table is new. Set the interface, a router_id that no other virtual router of this\n" +
		"network uses, and priorities, such as { lvs1 = 150, lvs2 = 100 }."
	r.text(at, "name", "addresses")
	r.set(at, "interface", `'{{ GetDefaultInterfaces | attr "name" }}'`)
	r.number(at, "router_id", r.id)
	r.number(at, "priority", r.priority)
	return r
}
