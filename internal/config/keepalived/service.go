package keepalived

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// service is a virtual_server as a [[service]] table.
type service struct {
	*block
	label    string // its name in the file
	protocol string
	forward  string
	port     string // of the first listener
	holds    []netip.Addr
	real     []*real
	mark     bool
	vital    *statement // the program that stops keepalived if the service fails
}

// loaded is the comment on load = "always".
const loaded = "also on the backup, as in keepalived"

// allPorts is the port of a listener for every port.
const allPorts = "1-65535"

func (t *translator) virtualServer(s *statement) {
	reals := s.all("real_server")
	if len(reals) == 0 {
		t.notes.do(s.Place, s.text(), "has no real server, so it was left out")
		s.done()
		return
	}
	v := &service{block: newBlock(s.Place, "[[service]]"), label: s.get("snmp_name").arg(0)}
	v.text(s.Place, "name", "")
	t.listen(s, v)
	v.protocol = strings.ToLower(s.get("protocol").arg(0))
	if v.protocol == "" && !v.mark {
		v.protocol = "udp"
		t.notes.do(s.Place, s.text(),
			"has no protocol, so keepalived uses UDP: if clients use TCP, remove protocol = \"udp\"")
	}
	if v.protocol != "tcp" && v.protocol != "" {
		v.text(s.Place, "protocol", v.protocol)
	}
	t.scheduling(s, v)
	t.persistence(s, v)
	for _, r := range reals {
		if one := t.real(s, r, v); one != nil {
			v.real = append(v.real, one)
		}
	}
	t.pool(s, v, reals)
	lost := s.get("quorum_down")
	down := t.common(reals, "notify_down")
	for _, program := range []*statement{lost, down} {
		if t.stopsKeepalived(program) {
			v.vital = program
		}
	}
	t.hooks(s.Place, v.block, "[service.notify]",
		hook{"quorum_lost", lost},
		hook{"quorum_regained", s.get("quorum_up")},
		hook{"real_down", down},
		hook{"real_up", t.common(reals, "notify_up")},
	)
	v.shareChecks()
	v.tables = append(v.tables, slicesx.Map(v.real, func(r *real) *block { return r.block })...)
	t.services = append(t.services, v)
}

// listen translates what a virtual server listens on: an address with a port, a group of them, or a mark.
func (t *translator) listen(s *statement, v *service) {
	switch s.arg(0) {
	case "fwmark":
		t.marked(s, s.arg(1), v)
	case "group":
		t.listenGroup(s, v)
	default:
		t.listener(s, s.arg(0), s.arg(1), v)
	}
}

// listenGroup translates the virtual_server_group that s names.
func (t *translator) listenGroup(s *statement, v *service) {
	group := firstOf(t.root.all("virtual_server_group"), func(g *statement) bool { return g.arg(0) == s.arg(1) })
	if group == nil {
		v.out = "there is no virtual_server_group " + s.arg(1)
		t.notes.do(s.Place, s.text(), "there is no such group, so keepalived ignores it")
		return
	}
	v.label = s.arg(1)
	var marks []*statement
	for _, m := range group.items() {
		p, err := netip.ParsePrefix(m.name)
		switch {
		case m.name == "fwmark":
			marks = append(marks, m)
		case err != nil:
			t.listener(m, m.name, m.arg(0), v)
		case p == p.Masked():
			t.listener(m, span(p), m.arg(0), v)
		default:
			t.notes.do(m.Place, m.name, "not the first address of its network, so keepalived ignores it")
		}
	}
	if len(v.holds) > 0 {
		v.out = "" // only the invalid lines were left out
	}
	for _, m := range marks {
		if len(v.holds) == 0 && !v.mark {
			t.marked(m, m.arg(0), v)
			continue
		}
		t.notes.do(m.Place, m.text(),
			"this file does not show which addresses and ports have the mark: add them to listen")
	}
}

// marked translates a service for packets with a firewall mark.
func (t *translator) marked(s *statement, mark string, v *service) {
	v.mark = true
	v.label = cmp.Or(v.label, "mark-"+mark)
	v.set(s.Place, "fwmark", mark)
	v.out = "write into listen the addresses and ports to which your firewall gives mark " + mark
	v.add(s.Place, "listen", `"ADDRESS:PORT"`)
	t.notes.do(s.Place, "fwmark "+mark,
		"is a comment in the result, because this file does not show which addresses and ports have the mark: "+
			"write them into listen, as shown by iptables-save or nft list ruleset. "+
			"haldir sets the mark itself, so remove your rule at the switch")
}

// listener adds an address, or a range of them, with its port.
func (t *translator) listener(s *statement, address, port string, v *service) {
	low, high, isRange := strings.Cut(host(address), "-")
	first, err := netip.ParseAddr(low)
	last := first
	if isRange && err == nil {
		last = lastOf(first, high)
	}
	if err != nil || !last.IsValid() {
		v.out = address + " is not an address"
		t.notes.do(s.Place, address, "not an address, so keepalived ignores it")
		return
	}
	if port == "" || port == "0" {
		port = allPorts
		if v.item("fwmark") == nil {
			v.number(s.Place, "fwmark", t.freeMark())
		}
	}
	v.port = cmp.Or(v.port, port)
	for a := first; a.IsValid() && a.Compare(last) <= 0 && len(v.holds) < 1024; a = a.Next() {
		v.holds = append(v.holds, a)
	}
	text := bracketed(first)
	if last != first {
		text += "-" + bracketed(last)
	}
	v.add(s.Place, "listen", quote(text+":"+port))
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
	for _, root := range append([]*statement{t.root}, t.others...) {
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

// span returns a network as a range of all its addresses.
func span(p netip.Prefix) string {
	last := p.Addr().AsSlice()
	for i := p.Bits(); i < p.Addr().BitLen(); i++ {
		last[i/8] |= 0x80 >> (i % 8)
	}
	to, _ := netip.AddrFromSlice(last)
	return p.Addr().String() + "-" + to.String()
}

// lastOf returns the end of a range. In keepalived's syntax, high is only the last part of that address.
func lastOf(first netip.Addr, high string) netip.Addr {
	if a, err := netip.ParseAddr(high); err == nil {
		return a
	}
	text := first.String()
	a, _ := netip.ParseAddr(text[:strings.LastIndexAny(text, ".:")+1] + high)
	return a
}

func (t *translator) scheduling(s *statement, v *service) {
	v.forward = "nat"
	if m := s.get("lvs_method", "lb_kind"); slices.Contains([]string{"NAT", "DR", "TUN"}, m.arg(0)) {
		v.forward = strings.ToLower(m.arg(0))
		t.tunnel(m, v)
	} else {
		t.notes.do(s.Place, s.text(), "has no lvs_method that keepalived knows (NAT, DR or TUN), so it uses NAT")
	}
	v.text(s.Place, "forward", v.forward)
	scheduler := s.get("lvs_sched", "lb_algo")
	if scheduler == nil {
		return
	}
	if name := scheduler.arg(0); name != strings.ToLower(name) {
		t.notes.do(scheduler.Place, name, "unknown to keepalived, which uses wlc")
		return
	}
	v.text(scheduler.Place, "scheduler", scheduler.arg(0))
	for _, f := range s.all("sh-port", "sh-fallback", "mh-port", "mh-fallback", "flag-1", "flag-2") {
		numbered := map[string]string{"flag-1": scheduler.arg(0) + "-fallback", "flag-2": scheduler.arg(0) + "-port"}
		v.add(f.Place, "scheduler_flags", quote(cmp.Or(numbered[f.name], f.name)))
	}
}

// tunnel translates the options of TUN.
func (t *translator) tunnel(m *statement, v *service) {
	if v.forward != "tun" || len(m.args) < 2 {
		return
	}
	tunnel := v.table(m.Place, "[service.tunnel]")
	for words := queue(m.args[1:]); len(words) > 0; {
		switch word := words.next(); word {
		case "type":
			tunnel.text(m.Place, "type", words.next())
		case "port":
			tunnel.set(m.Place, "port", words.next())
		case "nocsum", "csum", "remcsum":
			checksums := map[string]string{"nocsum": "none", "csum": "full", "remcsum": "remote"}
			tunnel.text(m.Place, "checksum", checksums[word])
		default:
			t.notes.do(m.Place, word, "unknown to keepalived, which ignores it")
		}
	}
}

func (t *translator) persistence(s *statement, v *service) {
	p := s.get("persistence_timeout")
	mask := s.get("persistence_granularity")
	d := time.Duration(0)
	if p != nil || mask != nil || v.port == allPorts { // keepalived requires persistence for all ports
		d = 6 * time.Minute
	}
	if p != nil && len(p.args) > 0 {
		d = time.Duration(t.number(p, 0, 1, 31*24*3600, int(d/second))) * second
	}
	if d > 0 {
		v.duration(s.Place, "persistence", d)
	}
	if mask != nil {
		takesPrefix := v.mark || (len(v.holds) > 0 && v.holds[0].Is6())
		if n, err := strconv.Atoi(mask.arg(0)); err == nil && n > 0 && takesPrefix {
			v.number(mask.Place, "persistence_prefix", n)
		} else {
			v.text(mask.Place, "persistence_mask", mask.arg(0))
		}
	}
	v.copy("persistence_engine", s.get("persistence_engine"))
	if o := s.get("ops"); o != nil {
		v.set(o.Place, "one_packet", "true")
	}
}

// pool translates quorum, sorry server and the effect of failures.
func (t *translator) pool(s *statement, v *service, reals []*statement) {
	sum := 0
	for _, r := range v.real {
		sum += r.weight
	}
	if q := s.get("quorum"); q != nil {
		n := t.number(q, 0, 1, 1<<31-1, 1)
		if sum > 0 {
			n = min(n, sum) // as in keepalived
		}
		if n != 1 {
			v.number(q.Place, "quorum", n)
		}
		if h := s.get("hysteresis"); h != nil {
			v.number(h.Place, "hysteresis", t.number(h, 0, 0, max(0, n-1), max(0, n-1)))
		}
	}
	if sorry := s.get("sorry_server"); sorry != nil {
		if a, err := netip.ParseAddr(host(sorry.arg(0))); err == nil {
			v.text(sorry.Place, "sorry", serverAddress(a, sorry.arg(1), v.forward))
		} else {
			t.notes.do(sorry.Place, sorry.text(), "not an address, so keepalived ignores it")
		}
	}
	inhibited := slicesx.Map(reals, func(r *statement) bool { return r.get("inhibit_on_failure").truth() })
	all := s.get("inhibit_on_failure").truth()
	if all || slices.Contains(inhibited, true) {
		v.text(s.Place, "on_failure", "quiesce")
		if !all && slices.Contains(inhibited, false) {
			t.notes.differs(s.Place, "inhibit_on_failure", "applies to all real servers of a service")
		}
	}
}

// common returns the program that all real servers of a service share, because haldir has one per
// service.
func (t *translator) common(reals []*statement, name string) *statement {
	var first *statement
	for _, r := range reals {
		switch line := r.get(name); {
		case line == nil:
		case first == nil:
			first = line
		case !slices.Equal(line.args, first.args):
			t.notes.do(line.Place, line.text(),
				"was left out, because all real servers of a service share one program, that of line %d: "+
					"HALDIR_REAL contains the address of the server", first.Line)
		}
	}
	return first
}

// serverAddress returns a real server as haldir needs it. Only NAT can change the port.
func serverAddress(a netip.Addr, port, forward string) string {
	switch {
	case a.IsLoopback():
		return "local"
	case forward == "nat" && port != "":
		return net.JoinHostPort(a.String(), port)
	}
	return a.String()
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
	several := map[string]bool{} // services with different addresses have this name
	for i, v := range t.services {
		unknown := "port-" + v.port
		if v.port == "" || v.port == allPorts {
			unknown = "service"
		}
		names[i] = cmp.Or(nameOf(v.label), portNames[v.port], unknown)
		first := t.services[slices.Index(names, names[i])]
		several[names[i]] = several[names[i]] || !slices.Equal(first.holds, v.holds)
	}
	taken := map[string]bool{}
	for i, v := range t.services {
		name := names[i]
		if several[name] && len(v.holds) > 0 {
			name += "-" + nameOf(strings.ReplaceAll(v.holds[0].String(), ":", "-"))
		}
		if taken[name] && v.protocol != "" {
			name += "-" + v.protocol
		}
		base := name
		for n := 2; taken[name]; n++ {
			name = base + "-" + strconv.Itoa(n)
		}
		taken[name] = true
		v.item("name").values[0] = quote(name)
	}
}

// holdAll finds the service addresses that belong to no instance. It adds them to a virtual router, because a service
// needs a node that holds its addresses.
func (t *translator) holdAll() {
	if len(t.routers) == 0 {
		if !slices.ContainsFunc(t.services, func(v *service) bool { return v.out == "" }) {
			return
		}
		t.routers = []*router{holder(t.services[0].Place)}
		t.notes.do(t.services[0].Place, "addresses",
			"belong to no vrrp_instance, so they are in a new [[vrrp]] table, "+
				"and only one node at a time has them: see its comment. "+
				"If routes (OSPF, BGP) lead clients to several nodes today, use [[anycast]] instead (docs/anycast.md)")
		for _, v := range t.services {
			if t.root != nil {
				v.text(v.Place, "load", "always").comment = loaded
			}
		}
	}
	held := map[netip.Addr]bool{}
	for _, r := range t.routers {
		for _, p := range r.addresses {
			held[p.Addr()] = true
		}
	}
	for _, v := range t.services {
		for _, a := range v.holds {
			if held[a] || v.out != "" {
				continue
			}
			held[a] = true
			r := t.routerWith(func(p netip.Prefix) bool { return p.Contains(a) })
			text := quote(netip.PrefixFrom(a, a.BitLen()).String())
			if r.instance == "" {
				r.add(v.Place, r.keyForNext(a), text)
				continue
			}
			r.add(v.Place, "also", text)
			t.notes.do(v.Place, a.String(),
				"belongs to no vrrp_instance, and now moves with the others: "+
					"remove it from the network configuration of the hosts")
		}
	}
}

// maxAdvertised is how many addresses of one family a new virtual router advertises. So many IPv6 addresses still
// fit into one frame.
const maxAdvertised = 64

// keyForNext returns the key that takes a further address of a new virtual router.
func (r *router) keyForNext(a netip.Addr) string {
	family := slicesx.Filter(r.list("addresses"), func(text string) bool { return strings.Contains(text, ":") == a.Is6() })
	if len(family) < maxAdvertised {
		return "addresses"
	}
	return "also"
}

// holder returns a new virtual router for addresses that belong to no instance.
func holder(at Place) *router {
	r := &router{block: newBlock(at, "[[vrrp]]"), id: 51, priority: 100}
	r.comment = "This table is new. Set the interface, a router_id that no other virtual router of this\n" +
		"network uses, and priorities, such as { lvs1 = 150, lvs2 = 100 }."
	r.text(at, "name", "addresses")
	r.set(at, "interface", `'{{ GetDefaultInterfaces | attr "name" }}'`)
	r.number(at, "router_id", r.id)
	r.number(at, "priority", r.priority)
	return r
}
