package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Probes holds the targets of all checks in a configuration. Identical checks of several services
// share one target.
type Probes struct {
	Targets []healthcheck.Target
	ids     map[healthcheck.Target]string // maps a target, with its ID field empty, to its ID
	Users   map[string][]string           // names of the services, or of the virtual router, by ID
	Tracked map[string]bool               // IDs of the trackers of virtual routers
	// VIPProbes lists the checks that test whether real servers answer at the virtual addresses. IsVIPProbe holds the
	// IDs of these checks. The function markFailuresAtVIP decides whether their verdicts take a server out of its pool.
	VIPProbes  []healthcheck.Target
	IsVIPProbe map[string]bool
	marks      map[path]uint32            // the firewall mark of each path
	Paths      []ipvsctl.Service          // one firewall-mark service for each path
	reals      map[listener][]checkedReal // the real servers of listeners with checks
}

// listener is one listener of a service.
type listener struct {
	service string
	listen  netip.AddrPort
}

// checkedReal holds the targets of a real server at a listener. It caches the result of TargetsOf.
type checkedReal struct {
	address netip.Addr
	port    uint16
	targets []healthcheck.Target
	reach   string // the ID of its check at the virtual address; empty if it has none
}

// NewProbes returns the Probes of a configuration, and of the servers that are no longer in it but still drain.
func NewProbes(cfg *config.Config, removed ...RemovedDest) *Probes {
	p := &Probes{
		ids:        make(map[healthcheck.Target]string),
		Users:      make(map[string][]string),
		Tracked:    make(map[string]bool),
		IsVIPProbe: make(map[string]bool),
		reals:      make(map[listener][]checkedReal),
	}
	nameUses := make(map[string]int)
	p.addPaths(cfg)
	for listen, s := range config.Listeners(cfg.Services) {
		if !s.Checked() {
			continue
		}
		var reals []checkedReal
		for _, real := range s.At(listen).Real {
			checked := checkedReal{address: real.Address, port: real.Port}
			for _, check := range s.ChecksOf(real) {
				unnamed := p.probe(*s, check, real, listen)
				target := p.add(s.Name, unnamed, nameUses)
				checked.targets = append(checked.targets, target)
			}
			checked.reach = p.addReach(s, &real, listen)
			reals = append(reals, checked)
		}
		key := listener{service: s.Name, listen: listen}
		if _, twice := p.reals[key]; twice { // after a reload, the removed version of a service may still serve
			reals = nil // the versions may differ, so cache neither
		}
		p.reals[key] = reals
	}

	p.addTrackers(cfg)
	for i, t := range p.Targets {
		p.Targets[i] = revealed(t, cfg.Secrets)
	}
	for _, r := range removed {
		p.addRemoved(r, nameUses)
	}
	return p
}

// revealed returns a target with the secrets in place of their placeholders.
func revealed(t healthcheck.Target, secrets secret.Values) healthcheck.Target {
	withSecrets := healthcheck.Options(secrets.RevealJSON(string(t.Options)))
	t.Secret = withSecrets != t.Options
	t.Options = withSecrets
	return t
}

// add adds a target unless it exists, and returns it with its ID. The ID consists of the type and the address. If
// checks of the same address differ in their options, a number is appended. For that, the map nameUses counts the
// targets of each type and address.
func (p *Probes) add(service string, t healthcheck.Target, nameUses map[string]int) healthcheck.Target {
	id, exists := p.ids[t]
	if !exists {
		id = probeName(t)
		nameUses[id]++
		if nameUses[id] > 1 {
			id += fmt.Sprintf(" #%d", nameUses[id])
		}
		p.ids[t] = id
		named := t
		named.ID = id
		p.Targets = append(p.Targets, named)
	}
	p.addUser(id, service)
	t.ID = id
	return t
}

func (p *Probes) addUser(id, service string) {
	if !slices.Contains(p.Users[id], service) {
		p.Users[id] = append(p.Users[id], service)
	}
}

// probeName returns the ID of a target without the number that the method add may append.
func probeName(t healthcheck.Target) string {
	if t.Mark != 0 {
		return fmt.Sprintf("%s %s via %s", t.Type, t.Address, t.Real)
	}
	if t.Type == "ping" {
		return t.Type + " " + t.Address.Addr().String()
	}
	return t.Type + " " + t.Address.String()
}

// probe returns the target of one check, without its ID.
func (p *Probes) probe(s config.Service, c config.Check, real config.Real, listen netip.AddrPort) healthcheck.Target {
	t := healthcheck.Target{
		Type:        c.Type,
		Options:     c.Options,
		Address:     c.Where(real, listen),
		Source:      c.Source,
		Reset:       c.Reset,
		Every:       c.Every,
		EveryDoubt:  c.EveryDoubt,
		EveryDown:   c.EveryDown,
		EverySteady: c.EverySteady,
		Timeout:     c.Timeout,
		Rise:        c.Rise,
		Fall:        c.Fall,
		Damping:     c.FlapDamping,
	}
	if c.Type == "ping" {
		// The port has no meaning; a fixed one lets all listeners share the target.
		t.Address = netip.AddrPortFrom(t.Address.Addr(), 1)
	}
	if c.ThroughVIP {
		checkPath := pathOf(s, c, real, listen)
		t.Mark = p.marks[checkPath]
		t.Real = t.Address
		t.Address = listen
		pathKeepsPort := checkPath.port == 0
		if c.Port != 0 && pathKeepsPort {
			t.Address = netip.AddrPortFrom(listen.Addr(), c.Port)
		}
	}
	return t
}

// TargetsAt returns the targets of the i'th real server of s at a listener.
func (p *Probes) TargetsAt(s *config.Service, i int, listen netip.AddrPort) []healthcheck.Target {
	reals := p.reals[listener{s.Name, listen}]
	real := &s.Real[i]
	if len(reals) == len(s.Real) {
		cached := &reals[i]
		if cached.address == real.Address && cached.port == real.Port {
			return cached.targets
		}
	}
	return p.TargetsOf(*s, *real, listen)
}

// TargetsOf returns the targets of a real server at a listener.
func (p *Probes) TargetsOf(s config.Service, real config.Real, listen netip.AddrPort) []healthcheck.Target {
	return slicesx.Map(s.ChecksOf(real), func(c config.Check) healthcheck.Target {
		t := p.probe(s, c, real, listen)
		t.ID = p.ids[t]
		return t
	})
}

// Has reports whether there is a target with that ID.
func (p *Probes) Has(id string) bool { return len(p.Users[id]) > 0 }

// JudgeReal combines the verdicts of all targets of a real server. The status is empty before the
// first verdict.
func JudgeReal(
	s *config.Service, targets []healthcheck.Target, health map[string]healthcheck.Verdict,
) healthcheck.Verdict {
	if len(targets) == 1 {
		return health[targets[0].ID]
	}
	verdictOf := func(t healthcheck.Target) healthcheck.Verdict { return health[t.ID] }
	return combine(s.HealthyWhen, slicesx.Map(targets, verdictOf))
}

func combine(healthyWhen string, verdicts []healthcheck.Verdict) healthcheck.Verdict {
	if healthyWhen == "any" {
		return healthcheck.Any(verdicts)
	}
	return healthcheck.All(verdicts)
}

// KnownVerdict returns the verdict of a target. If there is none, it returns the verdict of a different
// check with the same type and address, which a previous configuration may have had.
func KnownVerdict(t healthcheck.Target, health map[string]healthcheck.Verdict) (healthcheck.Verdict, bool) {
	v, ok := health[t.ID]
	if !ok {
		v, ok = health[probeName(t)]
	}
	program, digest, masked := strings.Cut(t.ID, secret.Mask)
	if !ok && masked {
		// In earlier releases, the ID contained the arguments of a script.
		for id, earlier := range health {
			if strings.HasPrefix(id, program) && strings.HasSuffix(id, digest) {
				v = earlier
				ok = true
			}
		}
	}
	v.ID = t.ID
	return v, ok
}

// TargetsOfAddress returns the targets of a real server in all services. Port 0 matches every port.
func (p *Probes) TargetsOfAddress(cfg *config.Config, wanted netip.AddrPort) []healthcheck.Target {
	var found []healthcheck.Target
	for listen, s := range config.Listeners(cfg.Services) {
		for _, real := range s.At(listen).Real {
			key := DestKey(real, listen)
			portMatches := wanted.Port() == 0 || wanted.Port() == key.Port
			if key.Address != wanted.Addr() || !portMatches {
				continue
			}
			targets := p.TargetsOf(*s, real, listen)
			if atVIP, ok := reachTarget(s, &real, listen); ok {
				targets = append(targets, atVIP)
			}
			for _, t := range targets {
				if !slices.Contains(found, t) {
					found = append(found, t)
				}
			}
		}
	}
	return found
}

// OfServersInUse returns the IDs of the checks of all real servers that no operator has drained or disabled.
func (p *Probes) OfServersInUse(cfg *config.Config, overrides Overrides) map[string]bool {
	ids := make(map[string]bool)
	for listen, s := range config.Listeners(cfg.Services) {
		s := s.At(listen)
		for i, real := range s.Real {
			var m member
			m.apply(overrides.Of(s.Name, real))
			if m.mode != serving {
				continue
			}
			ids[p.ReachOf(&s, i, listen)] = true
			for _, t := range p.TargetsAt(&s, i, listen) {
				ids[t.ID] = true
			}
		}
	}
	return ids
}
