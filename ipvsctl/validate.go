package ipvsctl

import (
	"errors"
	"fmt"
	"net/netip"
	"strings"
	"time"
)

const (
	maxNameLen     = 15
	maxPersistence = 31 * 24 * time.Hour
)

// Validate returns an error for each setting that the kernel would reject, or accept without effect. The errors are
// joined in the order of the table, and each names its service or destination.
func (t Table) Validate() error {
	var errs []error
	seen := make(map[ServiceKey]bool, len(t))
	for _, s := range t {
		s = s.canonical()
		duplicate := seen[s.Key]
		for _, err := range s.validate(duplicate) {
			errs = append(errs, fmt.Errorf("service %v: %w", s.Key, err))
		}
		seen[s.Key] = true
	}
	return errors.Join(errs...)
}

// problems collects the errors of one service or destination.
type problems []error

func (p *problems) add(err error) {
	if err != nil {
		*p = append(*p, err)
	}
}

// addIf adds an error if bad is true.
func (p *problems) addIf(bad bool, format string, args ...any) {
	if bad {
		p.add(fmt.Errorf(format, args...))
	}
}

func (s *Service) validate(duplicate bool) (p problems) {
	p.addIf(duplicate, "is in the table twice")
	p.add(s.Key.validate())
	p.add(validateName("scheduler", s.Scheduler))
	p.add(validateName("persistence engine", s.Engine))
	p.add(s.validateFlags())
	p.add(s.validatePersistence())
	if s.Key.FWMark == 0 {
		p.addIf(s.OnePacket && s.Key.Protocol != UDP,
			"one-packet scheduling works with udp and firewall marks, not with %v", s.Key.Protocol)
		p.addIf(s.Key.Port == 0 && s.Persistence == 0, "port 0, which stands for every port, needs persistence")
	}
	for i, d := range s.Dests { // sorted, so a duplicate follows the original
		repeated := i > 0 && d.Key == s.Dests[i-1].Key
		for _, err := range d.validate(s.Key, repeated) {
			p.add(fmt.Errorf("destination %v: %w", d.Key, err))
		}
	}
	return p
}

func (k ServiceKey) validate() error {
	switch {
	case k.FWMark != 0:
		return k.validateMark()
	case k.Family != 0:
		return errors.New("has an address family, which requires a firewall mark")
	case k.Protocol != TCP && k.Protocol != UDP && k.Protocol != SCTP:
		return fmt.Errorf("%v is not one of tcp, udp, sctp", k.Protocol)
	}
	return validateUnicast(k.Address)
}

// validateMark checks the key of a firewall-mark service.
func (k ServiceKey) validateMark() error {
	switch {
	case k.Protocol != 0, k.Address.IsValid(), k.Port != 0:
		return errors.New("has both a firewall mark and a protocol, an address or a port")
	case k.Family != IPv4 && k.Family != IPv6:
		return errors.New("a firewall mark needs the family ipv4 or ipv6")
	}
	return nil
}

func validateUnicast(a netip.Addr) error {
	broadcast := netip.AddrFrom4([4]byte{255, 255, 255, 255})
	switch {
	case !a.IsValid():
		return errors.New("has no address")
	case a.Zone() != "":
		return fmt.Errorf("address %v has a zone, which ipvs does not support", a)
	case a.IsUnspecified(), a.IsMulticast(), a == broadcast:
		return fmt.Errorf("address %v is not a unicast address", a)
	}
	return nil
}

// validateName rejects names that no kernel module can have.
func validateName(what, name string) error {
	if len(name) > maxNameLen {
		return fmt.Errorf("%s %q is longer than %d bytes", what, name, maxNameLen)
	}
	const allowed = "abcdefghijklmnopqrstuvwxyz0123456789_-"
	for _, r := range name {
		if !strings.ContainsRune(allowed, r) {
			return fmt.Errorf("%s %q may contain only a-z, 0-9, _ and -", what, name)
		}
	}
	return nil
}

// flagless is the set of kernel schedulers that take no flags.
var flagless = map[string]bool{
	"rr":    true,
	"wrr":   true,
	"lc":    true,
	"wlc":   true,
	"lblc":  true,
	"lblcr": true,
	"dh":    true,
	"sed":   true,
	"nq":    true,
	"fo":    true,
	"ovf":   true,
	"twos":  true,
	"none":  true,
}

func (s *Service) validateFlags() error {
	const known = SchedFlag1 | SchedFlag2 | SchedFlag3
	if unknown := s.Flags &^ known; unknown != 0 {
		return fmt.Errorf("scheduler flags %q are unknown to the kernel", unknown.String())
	}
	if s.Flags != 0 && flagless[s.Scheduler] {
		return fmt.Errorf("scheduler %s has no flags, so %q would have no effect", s.Scheduler, s.Flags)
	}
	return nil
}

func (s *Service) validatePersistence() error {
	inRange := s.Persistence >= 0 && s.Persistence <= maxPersistence
	wholeSeconds := s.Persistence%time.Second == 0
	maxPrefix := hostPrefix(s.Key.AddressFamily())
	switch {
	case s.Persistence == 0 && s.Engine != "":
		return fmt.Errorf("persistence engine %q needs persistence", s.Engine)
	case !inRange || !wholeSeconds:
		return fmt.Errorf("persistence %v is not a number of whole seconds from 1s to 31 days", s.Persistence)
	case s.Persistence != 0 && s.PersistencePrefix > maxPrefix:
		return fmt.Errorf("persistence prefix %d is longer than %d", s.PersistencePrefix, maxPrefix)
	}
	return nil
}

func (d *Dest) validate(service ServiceKey, duplicate bool) (p problems) {
	p.addIf(duplicate, "is in the service twice")
	p.add(validateUnicast(d.Key.Address))
	p.addIf(d.Key.Address.Is6() && d.Key.Address.IsLinkLocalUnicast(),
		"ipvs cannot reach a link-local address, because it stores no interface")
	p.addIf(d.Forward > Local, "%v is not one of dr, tun, nat, local", d.Forward)
	p.addIf(d.Weight > MaxWeight, "weight %d is above %d", d.Weight, MaxWeight)
	p.addIf(d.Lower > d.Upper, "lower threshold %d is above the upper threshold %d", d.Lower, d.Upper)

	serviceFamily := service.AddressFamily()
	destFamily := FamilyOf(d.Key.Address)
	bothKnown := serviceFamily != 0 && destFamily != 0
	mixedFamilies := bothKnown && destFamily != serviceFamily
	p.addIf(d.Forward != TUN && mixedFamilies,
		"an %v destination in an %v service requires forwarding method tun, not %v",
		destFamily, serviceFamily, d.Forward)
	p.addIf(d.Forward != NAT && d.Key.Port != service.Port,
		"forwarding method %v keeps the port, so the port of the destination must be %d", d.Forward, service.Port)

	t := d.Tunnel
	switch {
	case d.Forward != TUN:
		p.addIf(t != Tunnel{}, "tunnel options have no effect with forwarding by %v", d.Forward)
	case t.Type > GRE:
		p.add(fmt.Errorf("%v is not one of ipip, gue, gre", t.Type))
	default:
		p.addIf(t.Type == GUE && t.Port == 0, "tunnel type gue needs a port")
		p.addIf(t.Type != GUE && t.Port != 0, "tunnel type %v has no port", t.Type)
		unknown := t.Flags &^ tunnelFlags[t.Type]
		p.addIf(unknown != 0, "tunnel type %v does not have the flags %#x", t.Type, uint16(unknown))
		const bothChecksums = TunnelChecksum | TunnelRemoteChecksum
		p.addIf(t.Flags&bothChecksums == bothChecksums, "tunnel checksums are either local or remote, not both")
	}
	return p
}

// tunnelFlags maps each encapsulation to the flags that it supports.
var tunnelFlags = [...]TunnelFlags{GUE: TunnelChecksum | TunnelRemoteChecksum, GRE: TunnelChecksum}
