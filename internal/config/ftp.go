package config

import (
	"math"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/forwarding"
)

const (
	// FTPPort is the port whose connections the kernel's FTP helper reads.
	FTPPort = 21
	// FTPModule is the kernel module with that helper. The kernel never loads it on demand.
	FTPModule = "ip_vs_ftp"

	firstUnprivilegedPort = 1024
	// minPassivePorts is how many unprivileged ports a service needs to count as a range for passive FTP.
	minPassivePorts = 5
)

// NeedsFTPModule reports whether a service relies on FTPModule to forward FTP's data connections, which is the case
// with forward = "nat" on port 21. It's false if the config forwards a passive range for any translated FTP service,
// because the module applies to the whole host and would break that one.
func (c *Config) NeedsFTPModule() (needed bool) {
	translated := make(map[netip.Addr]bool) // the VIPs whose FTP connections the module would read
	for i := range c.Services {
		s := &c.Services[i]
		if !s.NAT() {
			continue
		}
		for _, r := range s.tcpRanges() {
			if r.FromPort <= FTPPort && FTPPort <= r.ToPort {
				needed = needed || s.Forward == forwarding.NAT
				for vip := range r.Addresses() {
					translated[vip] = true
				}
			}
		}
	}
	for i := 0; needed && i < len(c.Services); i++ {
		needed = !c.Services[i].forwardsPassiveRange(translated)
	}
	return needed
}

// forwardsPassiveRange reports whether the service has a range of unprivileged TCP ports at one of the VIPs.
func (s *Service) forwardsPassiveRange(vips map[netip.Addr]bool) bool {
	ports := make(map[netip.Addr]int)
	for _, r := range s.tcpRanges() {
		count := int(r.ToPort) - max(int(r.FromPort), firstUnprivilegedPort) + 1
		for vip := range r.Addresses() {
			ports[vip] += max(count, 0)
			if vips[vip] && ports[vip] >= minPassivePorts {
				return true
			}
		}
	}
	return false
}

// tcpRanges returns the TCP addresses and ports that the service listens on.
func (s *Service) tcpRanges() (all []Range) {
	if s.Protocol != "tcp" {
		return nil
	}
	for _, listen := range s.Listen {
		for _, r := range s.RangesAt(listen) {
			if r.ToPort == 0 { // all ports
				r.ToPort = math.MaxUint16
			}
			all = append(all, r)
		}
	}
	return all
}
