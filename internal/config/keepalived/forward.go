package keepalived

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/forwarding"
)

// method is a forwarding method. The zero value means that a block has none.
type method struct {
	forward          forwarding.Mode // as in haldir
	tunnel, checksum string          // empty for the defaults
	port             int             // of GUE
}

func (m method) String() string {
	return strings.TrimSpace(strings.ToUpper(string(m.forward)) + " " + m.tunnel)
}

// method returns the method of the last valid line.
func (t *translator) method(lines []*statement) method {
	line := t.lastValid(lines, "NAT, DR or TUN", func(line *statement) bool {
		return slices.Contains([]string{"NAT", "DR", "TUN"}, line.arg(0))
	})
	plain := method{forward: forwarding.Mode(strings.ToLower(line.arg(0)))}
	if plain.forward != forwarding.TUN {
		return plain
	}
	m, valid := parseTunnel(line.args[1:])
	if !valid {
		t.notes.todo(line.Place, line.text(), "has wrong options, so keepalived uses a plain IPIP tunnel")
		return plain
	}
	return m
}

// parseTunnel reads the options of TUN.
func parseTunnel(words queue) (m method, valid bool) {
	m.forward = forwarding.TUN
	checksums := map[string]string{"nocsum": "", "csum": "full", "remcsum": "remote"}
	for len(words) > 0 {
		word := words.next()
		checksum, isChecksum := checksums[word]
		switch {
		case word == "type":
			m.tunnel = words.next()
		case word == "port":
			m.port, _ = strconv.Atoi(words.next()) // zero after an error
		case isChecksum:
			m.checksum = checksum
		default:
			return m, false
		}
	}
	switch m.tunnel {
	case "gue":
		return m, m.port > 0
	case "gre":
		return m, m.port == 0 && m.checksum != "remote"
	case "ipip", "":
		m.tunnel = ""
		return m, m.port == 0 && m.checksum == ""
	}
	return m, false
}

// forwarding sets the method of a service to the one that most of its servers have in keepalived.
func (t *translator) forwarding(s *statement, svc *service, reals []*server, sorry *server) {
	inherited := t.method(s.all("lvs_method", "lb_kind"))
	servers := slices.Clone(reals)
	if sorry != nil {
		servers = append(servers, sorry)
	}
	lacksMethod := func(r *server) bool { return r.method == method{} }
	if inherited == (method{}) && slices.ContainsFunc(reals, lacksMethod) {
		t.notes.todo(s.Place, s.text(), "has no lvs_method that keepalived knows (NAT, DR or TUN), so it uses NAT")
	}
	inherited = cmp.Or(inherited, method{forward: forwarding.NAT})
	for _, r := range servers {
		r.method = cmp.Or(r.method, inherited)
	}

	// The method makes no difference for a server that is the node itself.
	remote := slices.DeleteFunc(servers, func(r *server) bool { return r.local })
	count := map[method]int{}
	var chosen method
	for _, r := range remote {
		if r != sorry || len(count) == 0 {
			count[r.method]++
		}
		if count[r.method] > count[chosen] {
			chosen = r.method
		}
	}
	if len(remote) == 0 && len(reals) > 0 {
		chosen = reals[0].method
	}
	chosen = cmp.Or(chosen, inherited)
	for _, r := range remote {
		if r.method == chosen {
			continue
		}
		setup := chosen.String()
		if chosen.forward != forwarding.NAT && svc.changesPort(r) {
			setup += " at the port of the service"
		}
		r.comment = fmt.Sprintf("had lvs_method %v: clients fail here until it is set up for %s", r.method, setup)
		t.notes.todo(r.Place, r.text(),
			"has the method %v, but a service has only one, and that of %s is now %v: "+
				"clients fail at this server until you set it up for %s, or remove it",
			r.method, s.text(), chosen, setup)
	}

	svc.forward = chosen.forward
	svc.text(s.Place, "forward", string(svc.forward))
	if chosen.tunnel == "" {
		return
	}
	tunnel := svc.table(s.Place, "[service.tunnel]")
	tunnel.text(s.Place, "type", chosen.tunnel)
	if chosen.port != 0 {
		tunnel.number(s.Place, "port", chosen.port)
	}
	if chosen.checksum != "" {
		tunnel.text(s.Place, "checksum", chosen.checksum)
	}
}
