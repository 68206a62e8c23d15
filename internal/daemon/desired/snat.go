package desired

import (
	"net/netip"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// SNATRules returns the source NAT rules for all services. Backups install them too, so that a takeover doesn't have to
// wait for nftables. They only affect connections that IPVS forwards.
func SNATRules(cfg *config.Config) (all []snat.Rule) {
	for listen, s := range config.Listeners(cfg.Services) {
		all = append(all, snatRules(s, listen)...)
	}
	return all
}

// snatRules returns the source NAT rules for one listener, or nil if the service doesn't use source NAT.
func snatRules(s *config.Service, listen netip.AddrPort) (rules []snat.Rule) {
	if !s.SNAT() {
		return nil
	}
	for _, r := range s.RangesAt(listen) {
		rule := snat.Rule{
			Protocol: uint8(ProtocolOf(s)),
			From:     r.From,
			To:       r.To,
			Ports:    snat.Ports{From: r.FromPort, To: r.ToPort},
			Source:   s.SourceFor(r.From),
		}
		for _, server := range s.At(listen).Servers() {
			ports := rule.Ports
			if server.Port != 0 {
				ports = snat.Ports{From: server.Port, To: server.Port}
			}
			rule.ServerPorts = slicesx.Include(rule.ServerPorts, ports)
		}
		rules = append(rules, rule)
	}
	return rules
}
