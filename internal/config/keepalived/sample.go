package keepalived

import (
	"net/netip"
	"slices"
	"strings"
)

// sampleServers has the real servers of the virtual servers in the sample file of the keepalived package, and in the
// further samples with the same addresses.
var sampleServers = map[string][]string{
	"192.168.200.100 443": {"192.168.201.100"},
	"192.168.200.100 80":  {"192.168.201.100"},
	"192.168.200.100 25":  {"172.16.1.10", "172.16.1.11", "172.16.1.12"},
	"10.10.10.2 1358":     {"192.168.200.2", "192.168.200.3", "192.168.200.6"},
	"10.10.10.3 1358":     {"192.168.200.4", "192.168.200.5"},
}

// isSampleServer reports whether a virtual_server has the address, the port and only real servers of the sample file.
func isSampleServer(s *statement) bool {
	known, found := sampleServers[strings.Join(s.args, " ")]
	isOwn := func(r *statement) bool { return !slices.Contains(known, r.arg(0)) }
	return found && !slices.ContainsFunc(s.named("real_server"), isOwn)
}

// isSample recognizes the sample file by the addresses that all its versions contain.
func isSample(root *statement) bool {
	instances := root.named("vrrp_instance")
	servers := root.named("virtual_server")

	otherAddress := func(a *statement) bool { return !strings.HasPrefix(a.name, "192.168.200.1") }
	for _, instance := range instances {
		addresses := instance.joined("virtual_ipaddress").block
		if slices.ContainsFunc(addresses, otherAddress) {
			return false
		}
	}
	otherServer := func(s *statement) bool { return !isSampleServer(s) }
	return len(instances) > 0 && len(servers) > 0 && !slices.ContainsFunc(servers, otherServer)
}

// isLeftover reports whether a virtual_server is from the sample file, and the file gives no node its address.
func (t *translator) isLeftover(s *statement) bool {
	if !isSampleServer(s) {
		return false
	}
	address := netip.MustParseAddr(s.arg(0))
	for _, list := range t.root.named("static_ipaddress") {
		if slices.ContainsFunc(list.block, func(line *statement) bool { return bareAddress(line.name) == s.arg(0) }) {
			return false
		}
	}
	return !t.heldAddresses()[address]
}

// leftover translates a virtual_server of the sample file to a comment.
func (t *translator) leftover(s *statement) {
	report := t.notes
	t.notes = &notes{} // the details do not matter
	if svc := t.virtualServer(s); svc != nil {
		svc.leftOut = "it is from the sample file of keepalived, and no vrrp_instance has its address"
	}
	t.notes = report
	s.markAllUsed()
	t.notes.todo(s.Place, s.text(),
		"is from the sample file of keepalived, and no vrrp_instance has its address, so it became a comment: "+
			"if clients do use it, remove the comment signs, and add the address to a [[vrrp]] table")
}
