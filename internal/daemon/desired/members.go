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

// ServerName identifies a real server by the service name and server name that overrides use.
type ServerName struct{ Service, Real string }

// Select returns the real servers that a request's addresses refer to. It fails if the request has no address, or if
// one of them matches no server.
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

// serversAt returns the real server with the given address in the named service. If service is empty, it returns the
// matching servers in all services. It fails if there are none.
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

// allReals returns the sorted names of all real servers in the config, without duplicates.
func allReals(c *config.Config) (names []string) {
	for _, s := range c.Services {
		for _, real := range s.Real {
			names = append(names, real.Label())
		}
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// Member is the API's description of a real server at one listener. It doesn't include the weight, which the caller has
// to read from the kernel using ServiceKey and DestKey.
type Member struct {
	api.Member
	ServiceKey ipvsctl.ServiceKey
	DestKey    ipvsctl.DestKey
	// VIPTest is the ID of the check that tests whether the server answers at the VIP. It's empty unless failing that
	// check would take the server out of the pool.
	VIPTest string
}

// Members describes the selected real servers at each of their listeners: their health, their overrides, and whether
// the pool needs them. table is the desired IPVS table, not the kernel's.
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

// membersAt does the work of Members for a single listener, except that it doesn't set Idle.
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

// addResults fills in m's latest check result, and when the server last passed. check is the verdict that lastChecks
// chose, and vipTest is Member.VIPTest. A single failure of the VIP test already keeps the server from counting as
// passed, even though it's still up at that point. An inconclusive VIP test counts as passed, as it does in the pool.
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

// needs reports whether a pool would be below its quorum without the members at the given positions. If it's already
// below, it needs every member that's up or that gets clients in a panic, because the checks don't show which of those
// still answer.
func needs(policy config.Pool, members []member, positions []int, quorum Quorum, now time.Time) bool {
	remaining := slices.Clone(members)
	for _, i := range positions {
		remaining[i].mode = excluded
	}
	for i := range remaining {
		// A server that hasn't been checked yet gets no clients, so it can't stand in for the others.
		if remaining[i].health == healthcheck.Unknown {
			remaining[i].mode = excluded
		}
	}
	before := decidePool(policy, members, quorum, now)
	after := decidePool(policy, remaining, before.Quorum, now)
	getsClients := slices.ContainsFunc(positions, func(i int) bool { return before.Entries[i].Weight > 0 })
	return after.Below() && (after.Up < before.Up || getsClients)
}

// lastChecks picks the one verdict among a real server's checks that shows how recently it was known to work. That's
// the check with the oldest pass if all must pass, or the one with the newest if healthyWhen is "any".
func lastChecks(
	healthyWhen string, targets []healthcheck.Target, health map[string]healthcheck.Verdict,
) healthcheck.Verdict {
	byPass := func(a, b healthcheck.Target) int { return passBegan(health[a.ID]).Compare(passBegan(health[b.ID])) }
	if healthyWhen == "any" {
		return health[slices.MaxFunc(targets, byPass).ID]
	}
	return health[slices.MinFunc(targets, byPass).ID]
}

// inconclusive lists the reasons which mean that a check couldn't be carried out, and so says nothing about the server.
var inconclusive = []healthcheck.Reason{
	healthcheck.ReasonResources, healthcheck.ReasonCannot, healthcheck.ReasonPanic, healthcheck.ReasonInvalid,
}

// passBegan returns when a target's last check started, provided that it passed and the target is up. Otherwise it
// returns zero.
func passBegan(v healthcheck.Verdict) time.Time {
	confirmed := !v.Known && v.Falling == 0 && !slices.Contains(inconclusive, v.Reason)
	if v.Status != healthcheck.Up || !confirmed {
		return time.Time{}
	}
	return v.Checked.Add(-v.Duration)
}
