package preflight

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// kernelFeatures returns a line saying that the kernel supports the features that Kernel tests for cfg, or nil if cfg
// needs none. It doesn't test anything itself.
func kernelFeatures(cfg *config.Config) []string {
	var features []string
	if len(cfg.Services) > 0 {
		features = append(features, "IPVS")
	}
	if hasSNAT(cfg) {
		features = append(features, "source NAT")
	}
	if slices.ContainsFunc(cfg.VRRP, func(v config.VRRP) bool { return v.RunsHere() && v.RequiresLinger() }) {
		features = append(features, "linger")
	}
	if len(features) == 0 {
		return nil
	}
	return []string{"kernel: supports " + strings.Join(features, ", ")}
}

// passed describes the tests that ran to the end and found nothing. It leaves out those with an unclear result.
func (s Segment) passed() (all []string) {
	cfg, heard := s.in.Config, s.in.Segment
	if heard == nil { // no virtual router runs here
		return nil
	}
	var interfaces []string
	for _, v := range cfg.VRRP {
		if _, exists := s.in.Host.Link(v.Interface); exists && v.RunsHere() {
			interfaces = slicesx.Include(interfaces, v.Interface)
		}
	}
	if len(interfaces) > 0 {
		all = append(all, "interfaces: found "+strings.Join(interfaces, ", "))
	}
	if len(heard.Unknown) == 0 && len(usedRouterIDs(cfg, heard.Adverts)) == 0 {
		all = append(all, fmt.Sprintf("router_id: heard no conflicting adverts in %v", listenFor))
	}
	if result := s.firewallPassed(); result != "" {
		all = append(all, "firewall: "+result)
	}
	return all
}

// firewallPassed returns the evidence that this host's firewall doesn't get in the way. It returns "" if the firewall
// does, or if the result is unclear.
func (s Segment) firewallPassed() string {
	host, heard := s.in.Host, s.in.Segment
	unclear := host.FirewallUnknown() || heard.Untraced != "" || heard.Disturbed
	switch {
	case unclear, slices.ContainsFunc(doctor.Examine(s.in), doctor.Finding.IsOfFirewall):
		return ""
	case len(host.Firewall.NFT) == 0 && len(host.Firewall.Legacy) == 0:
		return "found no nftables or iptables rules that could drop packets"
	case len(heard.PacketTraces) > 0:
		return "test packets for VRRP and node-to-node messages got through"
	}
	return ""
}
