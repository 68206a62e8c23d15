package keepalived

import (
	"net/netip"
	"slices"
)

// addresses translates the VIPs, and the excluded ones, which adverts do not list.
func (t *translator) addresses(s *statement, r *router) (listed, excluded []string) {
	for _, a := range s.entries("virtual_ipaddress") {
		p, ok := parsePrefix(a.name)
		if ok && r.isOtherFamily(p) {
			t.notes.todo(a.Place, a.name,
				"keepalived ignores it, because the first address has a different family: "+
					"move it to virtual_ipaddress_excluded, or to the key `also` of haldir")
			continue
		}
		listed = append(listed, t.address(a, r)...)
	}
	for _, a := range s.entries("virtual_ipaddress_excluded") {
		excluded = append(excluded, t.address(a, r)...)
	}
	return listed, excluded
}

// isOtherFamily reports whether p and the router's first address belong to different families.
func (r *router) isOtherFamily(p netip.Prefix) bool {
	return len(r.addresses) > 0 && p.Addr().Is6() != r.addresses[0].Addr().Is6()
}

// address translates one line of virtual_ipaddress or virtual_ipaddress_excluded. It returns nil if keepalived ignores
// the line.
func (t *translator) address(a *statement, r *router) []string {
	p, ok := parsePrefix(a.name)
	if !ok {
		t.notes.todo(a.Place, a.name, "not an address, so keepalived ignores it")
		return nil
	}
	r.addresses = append(r.addresses, p)
	text := p.String()
	onOtherInterface := false
	words := queue(a.args)
	for len(words) > 0 {
		word := words.next()
		switch word {
		case "dev":
			device := words.next()
			switch device {
			case r.ifname, r.vmacName: // the default
			case "lo":
				t.notes.differs(a.Place, "dev lo",
					"the address is on the interface of the virtual router, because haldir puts none on lo")
			default:
				text += " dev " + device
				onOtherInterface = true
			}
		case "label", "scope":
			text += " " + word + " " + words.next()
		case "brd", "broadcast":
			value := words.next()
			if value != "+" && value != "-" {
				text += " broadcast " + value
			}
		case "peer":
			words.next()
			t.notes.differs(a.Place, word, "haldir does not support point-to-point addresses")
		case "preferred_lft":
			if lifetime := words.next(); lifetime != "0" && p.Addr().Is6() { // keepalived ignores it for IPv4
				t.notes.differs(a.Place, word+" "+lifetime,
					"haldir marks every IPv6 VIP as deprecated, so the node doesn't use it for its own connections")
			}
		case "-nodad":
			if p.Addr().Is6() {
				t.notes.differs(a.Place, word, "haldir skips duplicate address detection for VIPs")
			}
		case "track_group":
			words.next()
		case "no_track": // see reportNoTrack
		case "home", "mngtmpaddr", "noprefixroute", "autojoin", "use_vmac":
			t.notes.differs(a.Place, word, "an address can have only dev, label, scope and brd")
		default:
			t.notes.todo(a.Place, word, "keepalived ignores this in the line of an address")
		}
	}
	if onOtherInterface {
		t.reportNoTrack(a)
	}
	return []string{quote(text)}
}

// reportNoTrack adds a note if an address or a route on another interface has no_track.
func (t *translator) reportNoTrack(s *statement) {
	if slices.Contains(s.args, "no_track") {
		t.notes.todo(s.Place, "no_track",
			"haldir has no such option, so a node that loses this address or route with its "+
				"interface hands over to one that has it: if it must not, remove the address or route from the result")
	}
}
