package desired

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/fwmark"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// These maps translate the config's tunnel settings to IPVS values.
var (
	tunnelTypes     = map[string]ipvsctl.TunnelType{"ipip": ipvsctl.IPIP, "gue": ipvsctl.GUE, "gre": ipvsctl.GRE}
	tunnelChecksums = map[string]ipvsctl.TunnelFlags{
		"full":   ipvsctl.TunnelChecksum,
		"remote": ipvsctl.TunnelRemoteChecksum,
	}
)

// Tunnel returns the encapsulation of packets to a real server. It is the zero value unless the
// service forwards through tunnels.
func Tunnel(s *config.Service, real *config.Real) ipvsctl.Tunnel {
	if forwardBy(s, real) != ipvsctl.TUN {
		return ipvsctl.Tunnel{}
	}
	t := s.Attributes.Tunnel
	return ipvsctl.Tunnel{
		Type:  tunnelTypes[t.Type],
		Port:  t.Port,
		Flags: tunnelChecksums[t.Checksum],
	}
}

// skipDrained turns on the fallback flag if a service uses the sh or mh scheduler and has a real server with weight 0.
// These schedulers hash the client's address, and without the flag they'd refuse the clients that map to that server.
func skipDrained(s *ipvsctl.Service) {
	hashes := s.Scheduler == "sh" || s.Scheduler == "mh"
	drained := func(d ipvsctl.Dest) bool { return d.Weight == 0 }
	if hashes && slices.ContainsFunc(s.Dests, drained) {
		s.Flags |= ipvsctl.SchedFallback
	}
}

// marks returns the rules that mark the packets of a firewall-mark service at one listener.
func marks(s config.Service, listen netip.AddrPort) []fwmark.Rule {
	return slicesx.Map(s.MarkedAt(listen), func(r config.Range) fwmark.Rule {
		return fwmark.Rule{
			Mark:      s.FWMark,
			Protocol:  uint8(ProtocolOf(&s)),
			FromPort:  r.FromPort,
			ToPort:    r.ToPort,
			Addresses: []fwmark.Span{{From: r.From, To: r.To}},
		}
	})
}

// persistencePrefix returns the length of the prefix by which persistence groups clients.
func persistencePrefix(s *config.Service, listen netip.AddrPort) uint8 {
	if listen.Addr().Is6() {
		return s.Attributes.PersistencePrefix6
	}
	return s.Attributes.PersistencePrefix
}

// ListenerName returns the display name of a listener. For a firewall-mark service it is the
// mark with the marked addresses.
func ListenerName(s config.Service, listen netip.AddrPort) string {
	if s.FWMark == 0 {
		return listen.String()
	}
	words := slicesx.Map(s.MarkedAt(listen), config.Range.String)
	return fmt.Sprintf("fwmark %d: %s", s.FWMark, safetext.List(words))
}
