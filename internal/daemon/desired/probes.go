package desired

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// Probes lists the checks that the checker has to run for a config, for both real servers and trackers. Each check of
// one server is a "target" with a unique ID. Identical checks in several services share a target.
type Probes struct {
	Targets []healthcheck.Target
	ids     map[healthcheck.Target]string // maps a target, with its ID field empty, to its ID
	// Users maps each target's ID to the services that use it or, for a tracker, to its virtual router.
	Users map[string][]string
	// RealNames maps a target's ID to the name of the real server that it checks, if that server has one.
	RealNames map[string]string
	// Tracked holds the IDs of the targets that belong to trackers.
	Tracked map[string]bool
	// VIPProbes lists the automatic checks that test whether real servers answer packets sent to a VIP, and IsVIPProbe
	// holds their IDs. markFailuresAtVIP decides whether a failure takes a server out of its pool.
	VIPProbes  []healthcheck.Target
	IsVIPProbe map[string]bool
	// testedAtVIP holds the addresses of the servers in VIPProbes, and skipped the IDs that Without has removed.
	testedAtVIP map[netip.Addr]bool
	skipped     map[string]bool
	// marks holds the firewall mark of each IPVS path that checks through a VIP take.
	marks map[path]uint32
	// Paths holds the firewall-mark services that steer each check through a VIP to its real server.
	Paths []ipvsctl.Service
	// OwnKeys lists the firewall-mark services that keep this node's own connections on the host, and ownMark is their
	// mark; see State.keepOwnConnections.
	OwnKeys []ipvsctl.ServiceKey
	ownMark uint32
	// reals caches the targets of each listener's real servers, in config order.
	reals map[listener][]checkedReal
}

// listener identifies one address and port that a service listens on.
type listener struct {
	service string
	listen  netip.AddrPort
}

// checkedReal holds the targets of a real server at a listener. It caches the result of TargetsOf.
type checkedReal struct {
	address netip.Addr
	port    uint16
	targets []healthcheck.Target
	// reach is the ID of the check that tests whether the server answers at the VIP, or empty if there's none.
	reach string
}

// NewProbes returns the checks for a config, plus those of any removed real servers that are still draining.
func NewProbes(cfg *config.Config, removed ...RemovedDest) *Probes {
	p := &Probes{
		ids:         make(map[healthcheck.Target]string),
		Users:       make(map[string][]string),
		RealNames:   make(map[string]string),
		Tracked:     make(map[string]bool),
		IsVIPProbe:  make(map[string]bool),
		testedAtVIP: make(map[netip.Addr]bool),
		reals:       make(map[listener][]checkedReal),
	}
	nameUses := make(map[string]int)
	p.addPaths(cfg)
	p.addOwnMark(cfg)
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
				if !check.Address.IsValid() { // otherwise several servers may share it
					p.addRealName(target.ID, real.Name)
				}
			}
			checked.reach = p.addReach(s, &real, listen)
			p.addRealName(checked.reach, real.Name)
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

// revealed returns t with the placeholders in its options replaced by the actual secrets, and sets t.Secret if there
// were any.
func revealed(t healthcheck.Target, secrets secret.Values) healthcheck.Target {
	withSecrets := healthcheck.Options(secrets.RevealJSON(string(t.Options)))
	t.Secret = withSecrets != t.Options
	t.Options = withSecrets
	return t
}

// add registers a target for a service, unless an identical one exists, and returns it with its ID. The ID consists of
// the check's type and address, plus a number if a different check already has that type and address. nameUses counts
// the targets for each type and address, to provide that number.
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

func (p *Probes) addRealName(id, name string) {
	if id != "" && name != "" {
		p.RealNames[id] = name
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

// probe returns the target that runs the check c against one real server at one listener. Its ID is still empty.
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

// TargetsAt returns the health check targets of s.Real[i] at a listener. It's like TargetsOf, but uses a cache.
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

// TargetsOf returns the health check targets of a real server at a listener, with their IDs.
func (p *Probes) TargetsOf(s config.Service, real config.Real, listen netip.AddrPort) []healthcheck.Target {
	return slicesx.Map(s.ChecksOf(real), func(c config.Check) healthcheck.Target {
		t := p.probe(s, c, real, listen)
		t.ID = p.ids[t]
		return t
	})
}

// Has reports whether there is a target with that ID.
func (p *Probes) Has(id string) bool { return len(p.Users[id]) > 0 && !p.skipped[id] }

// JudgeReal combines the verdicts of a real server's health checks according to the service's healthy_when setting.
// health is keyed by target ID. The status may be empty if there's no verdict yet.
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

// KnownVerdict looks up a target's verdict in health, and reports whether it found one. It falls back on the verdict of
// a different check with the same type and address, which a previous config may have had.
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

// TargetsOfAddress returns all checks of the real servers with the given address, across all services, including the
// automatic tests at the VIP. Port 0 matches every port.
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
			if atVIP, ok := reachTarget(s, &real, listen); ok && !p.skipped[atVIP.ID] {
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
