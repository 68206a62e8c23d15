package desired

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// ServerName names a real server of a service, as an override does.
type ServerName struct{ Service, Real string }

// Select returns the real servers that a request means. Each of its addresses must mean at least one.
func Select(c *config.Config, request api.MembersRequest) (map[ServerName]bool, error) {
	if len(request.Addresses) == 0 {
		return nil, api.Invalid("the address of a real server is missing")
	}
	selected := make(map[ServerName]bool)
	for _, address := range request.Addresses {
		found, err := serversAt(c, request.Service, address)
		if err != nil {
			return nil, err
		}
		for _, name := range found {
			selected[name] = true
		}
	}
	return selected, nil
}

// serversAt returns the real server at an address in one service or, if that is empty, those in all services.
func serversAt(c *config.Config, service, address string) (found []ServerName, err error) {
	if service != "" {
		_, real, err := FindReal(c, service, address)
		return []ServerName{{service, real.String()}}, err
	}
	for _, s := range c.Services {
		for _, real := range realsNamed(s, realName(address)) {
			found = append(found, ServerName{s.Name, real.String()})
		}
	}
	if len(found) == 0 {
		return nil, api.Invalid("no service has a real server %q; there are: %s", address, safetext.List(allReals(c)))
	}
	return found, nil
}

func allReals(c *config.Config) (names []string) {
	for _, s := range c.Services {
		for _, real := range s.Real {
			names = append(names, real.String())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Member is a real server at one listener. Its weight has to be read from the kernel, with these keys.
type Member struct {
	api.Member
	ServiceKey ipvsctl.ServiceKey
	DestKey    ipvsctl.DestKey
	// VIPTest is the ID of its test at the virtual address. It is empty unless that could take it out of the pool.
	VIPTest string
}

// Members returns the place of some real servers in their pools. The table is the desired one.
func (in *Inputs) Members(selected map[ServerName]bool, table ipvsctl.Table) (all []Member) {
	for listen, s := range config.Listeners(in.Config.Services) {
		all = append(all, in.membersAt(s.At(listen), listen, selected)...)
	}
	idle := make(map[tableEntry]bool)
	for _, s := range table {
		for _, dest := range s.Dests {
			if dest.Weight == 0 {
				idle[tableEntry{s.Key, dest.Key}] = true
			}
		}
	}
	for i, m := range all {
		all[i].Idle = idle[tableEntry{m.ServiceKey, m.DestKey}]
	}
	return all
}

func (in *Inputs) membersAt(s config.Service, listen netip.AddrPort, selected map[ServerName]bool) (all []Member) {
	var positions []int
	for i, real := range s.Real {
		if selected[ServerName{s.Name, real.String()}] {
			positions = append(positions, i)
		}
	}
	if len(positions) == 0 {
		return nil
	}
	key := ServiceKey(s, listen)
	servers := members(nil, &s, listen, in)
	needed := needs(s.Pool, servers, positions, in.Pools[key].Quorum, in.Now)
	for _, i := range positions {
		m := api.Member{
			Service: s.Name,
			Listen:  ListenerName(s, listen),
			Real:    s.Real[i].String(),
			Node:    in.Config.Node,
			Master:  in.Roles[s.Router(listen)].Holds(),
			Health:  api.Health(servers[i].health),
			Needed:  needed,
		}
		for _, o := range in.Overrides.Of(s.Name, s.Real[i]) {
			if api.TakesOut(o.What) {
				m.TakenOut = append(m.TakenOut, o.What)
			}
		}
		vipTest := ""
		if vipTestCounts(servers, i) {
			vipTest = in.Probes.ReachOf(&s, i, listen)
		}
		switch targets := in.Probes.TargetsAt(&s, i, listen); {
		case len(targets) == 0:
			m.Health = api.HealthUnchecked
		case servers[i].blamed:
			m.Result = string(healthcheck.ReasonVIP) + phrase.IfSet(": %s", in.Health[vipTest].Detail)
		default:
			in.addResults(&m, lastChecks(s.HealthyWhen, targets, in.Health), vipTest)
		}
		all = append(all, Member{Member: m, ServiceKey: key, DestKey: DestKey(s.Real[i], listen), VIPTest: vipTest})
	}
	return all
}

// addResults adds the results of a member's deciding check, and of its Member.VIPTest. The first failure of that test
// counts, because the server is still up then. An inconclusive test counts as passed, as it does in the pool.
func (in *Inputs) addResults(m *api.Member, check healthcheck.Verdict, vipTest string) {
	m.Result = describeResult(check)
	began := passBegan(check)
	if began.IsZero() {
		return
	}
	if vipTest != "" {
		test := in.Health[vipTest]
		if test.Checked.IsZero() || test.Reason == healthcheck.ReasonVIP {
			m.Result = describeResult(test)
			return
		}
		m.TestedAtVIP = new(api.Since(test.Checked.Add(-test.Duration), in.Now))
	}
	m.Passed = new(api.Since(began, in.Now))
}

func describeResult(v healthcheck.Verdict) string {
	return cmp.Or(string(v.Reason), "not checked yet") + phrase.IfSet(": %s", v.Detail)
}

// needs reports whether a pool needs the members at some positions for its quorum. Without a quorum, it needs each
// member that is up, or gets clients in a panic: the checks do not show which of those still answers.
func needs(policy config.Pool, members []member, positions []int, quorum Quorum, now time.Time) bool {
	remaining := slices.Clone(members)
	for _, i := range positions {
		remaining[i].mode = excluded
	}
	for i := range remaining {
		if remaining[i].health == healthcheck.Unknown { // it gets no clients either
			remaining[i].mode = excluded
		}
	}
	before := decidePool(policy, members, quorum, now)
	after := decidePool(policy, remaining, before.Quorum, now)
	getsClients := slices.ContainsFunc(positions, func(i int) bool { return before.Entries[i].Weight > 0 })
	return after.Below() && (after.Up < before.Up || getsClients)
}

// lastChecks returns the verdict that decides since when a server is known to work: that with the oldest pass if all
// checks must pass, and otherwise that with the newest.
func lastChecks(
	healthyWhen string, targets []healthcheck.Target, health map[string]healthcheck.Verdict,
) healthcheck.Verdict {
	byPass := func(a, b healthcheck.Target) int { return passBegan(health[a.ID]).Compare(passBegan(health[b.ID])) }
	if healthyWhen == "any" {
		return health[slices.MaxFunc(targets, byPass).ID]
	}
	return health[slices.MinFunc(targets, byPass).ID]
}

// inconclusive lists the reasons of checks that could not be made.
var inconclusive = []healthcheck.Reason{
	healthcheck.ReasonResources, healthcheck.ReasonCannot, healthcheck.ReasonPanic, healthcheck.ReasonInvalid,
}

// passBegan returns when the last check of a target began. It is zero unless that has passed, and the target is up.
func passBegan(v healthcheck.Verdict) time.Time {
	confirmed := !v.Known && v.Falling == 0 && !slices.Contains(inconclusive, v.Reason)
	if v.Status != healthcheck.Up || !confirmed {
		return time.Time{}
	}
	return v.Checked.Add(-v.Duration)
}
