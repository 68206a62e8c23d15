package verdict

import (
	"cmp"
	"fmt"
	"net/netip"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/slicesx"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// remedy returns the first step towards a better state of a virtual router. It is empty if none is known.
func (f Facts) remedy(state State, r Router) string {
	compare := ""
	if state == TwoMasters && slices.ContainsFunc(f.Nodes, func(n Node) bool { return n.OtherConfig && f.Now.Sub(n.Heard) <= f.Silence }) {
		compare = "compare the configuration files of the nodes, such as their router_id; if two masters remain, "
	}
	misnamed := slices.IndexFunc(r.On, func(on On) bool { return on.Deaf && len(on.Interfaces) > 0 })
	switch drops := f.dropping(); {
	case state == CutOff && misnamed >= 0:
		step, _ := r.On[misnamed].repair(true)
		return step
	case state == NotServed && r.outage().Remedy != "":
		return r.outage().Remedy
	case state == NotRedundant && r.Lost != "" && f.ready(r) != "":
		return fmt.Sprintf("check the switch ports and the VLAN of %s on both nodes; if the master has lost that network, run haldir failover there", r.Lost)
	case state == TwoMasters && r.Server != "":
		return fmt.Sprintf("run haldir realserver apply on %s, which keeps the address there but stops its answers to ARP", r.Server)
	case state == TwoMasters && r.Station != "":
		return fmt.Sprintf("run haldir arp %s on this node to find that host, and remove the address there, or choose a different one for this pair", r.Address)
	case state == TwoMasters && r.Isolated:
		return "the nodes reach each other only through the gateway: check the switches between them, for example for port isolation"
	case state == TwoMasters && f.CopyKey != "":
		return f.CopyKey
	case state == CutOff:
		return "check the cable and the network of this node; the status of the other node shows whether it serves"
	case (state == TwoMasters || state == Differs) && drops != "":
		return compare + "accept VRRP in that firewall; haldir status on its node prints the command"
	case state == TwoMasters && f.abandoned(r) != "":
		return fmt.Sprintf("start haldir on %s, or run haldir cleanup there; if haldir runs there, run haldir doctor on both nodes", f.abandoned(r))
	case state == TwoMasters && f.stray(r) != "":
		return fmt.Sprintf("the address was probably added by hand on %s; haldir status there shows how to remove it", f.stray(r))
	case state == TwoMasters:
		return compare + "run haldir doctor on both nodes: it finds what drops VRRP adverts (IP protocol 112), and other hosts with the address"
	case state == Differs && f.Keyed && f.Unconfirmed:
		return "run haldir confirm to keep the last change on all nodes, or haldir rollback to undo it"
	case state == Differs && f.Keyed:
		return "run haldir reload --pair on the node with the right file, then haldir confirm"
	case state == Differs:
		return "install the same file on both nodes, then run haldir reload on each"
	}
	// Prefer the fastest step. A node that already holds the addresses only needs its server started. Next comes ending
	// a maintenance, then starting a node. A repair takes longest.
	var serve, ready, start, repair, elect []string
	for _, on := range r.On {
		complete := on.Missing == "" && on.Lacks == ""
		switch n, known := f.node(on.Node); {
		case !known, on.Master && complete:
		case n.Stopped && !n.Maintenance:
			start = append(start, "start haldir on "+n.Name)
		case f.silent(n), !on.Silent.IsZero():
			if n.Maintenance {
				start = append(start, fmt.Sprintf("when the work is done, start haldir on %s and run haldir maintenance off there", n.Name))
			} else if !n.Heard.IsZero() || f.Now.Sub(f.Since) > f.Silence {
				start = append(start, fmt.Sprintf("make sure that %s is on, connected and runs haldir; if it is, run haldir check --director on both nodes to test their firewalls", n.Name))
			}
		case n.Maintenance && state == NotServed && on.Leader && !on.follows():
			ready = append(ready, fmt.Sprintf("if %s is the leader, run haldir maintenance off there, or make another node the leader", n.Name))
		case n.Maintenance && !(state == NotServed && on.follows()): // the end of a replica's maintenance would not serve clients
			ready = append(ready, fmt.Sprintf("run haldir maintenance off on %s when the work is done", n.Name))
		case complete && on.follows():
			if state == NotServed {
				elect = []string{"find out why the cluster has no leader; if it has one, correct the tracker"}
			}
		case complete && on.Leader && on.Can && on.Why == "" && state == NotRedundant:
			elect = []string{"find out which node is the leader; if only one is, correct the tracker, which must be up only there"}
		case complete && (on.Can && on.Why == "" || on.Passing != ""): // it is about to take over
		default:
			step, server := on.repair(n.Here)
			switch {
			case on.Master && server:
				serve = append(serve, step)
			case on.Master:
				repair = slices.Insert(repair, 0, step)
			default:
				repair = append(repair, step)
			}
		}
	}
	if all := slices.Concat(serve, ready, start, repair, elect); state != OK && len(all) > 0 {
		return all[0]
	}
	return ""
}

// outage returns the master of a router if nothing but an outage keeps it from serving, and otherwise the zero value.
func (r Router) outage() On {
	on, _ := slicesx.Find(r.On, func(on On) bool { return on.Master && on.Outage != "" && on.Missing+on.Lacks+on.Untaken == "" })
	return on
}

// ready returns a node that could take a router over and reaches the real servers of all services, or an empty string.
func (f Facts) ready(r Router) string {
	on, _ := slicesx.Find(r.On, func(on On) bool {
		state, _ := f.standby(on, nil)
		return !on.Master && state.rank() <= Differs.rank()
	})
	return on.Node
}

// poolRemedy returns the first step if a master reaches too few real servers.
func (f Facts) poolRemedy() string {
	for _, r := range f.Routers {
		if remedy := r.outage().Remedy; remedy != "" {
			return remedy
		}
	}
	for _, r := range f.Routers {
		master, found := slicesx.Find(r.On, func(on On) bool { return on.Master && len(f.unserved([]string{on.Node})) > 0 })
		if ready := f.ready(r); found && ready != "" {
			return fmt.Sprintf("%s reaches them: run haldir failover on %s", ready, master.Node)
		}
	}
	return "repair the real servers; haldir doctor on each of them finds the usual causes"
}

// abandoned returns the node whose haldir has probably died without removing the addresses of a router, or an empty string.
func (f Facts) abandoned(r Router) string {
	for _, on := range r.On {
		if n, known := f.node(on.Node); on.Quiet && known && f.silent(n) {
			return on.Node
		}
	}
	return ""
}

// stray returns the node whose host answers for the addresses of a router, although it reports that it is not master. It
// is empty if there is none.
func (f Facts) stray(r Router) string {
	for _, on := range r.On {
		if n, known := f.node(on.Node); on.Quiet && known && !f.silent(n) {
			return on.Node
		}
	}
	return ""
}

// repair returns how to repair a node, and whether only a server has to be started there. The argument here is true for
// the local node, whose status the user has just read.
func (on On) repair(here bool) (step string, server bool) {
	details := "; haldir status there has the details"
	if here {
		details = ""
	}
	if len(on.Interfaces) > 0 {
		return fmt.Sprintf("if the name is wrong, correct interface in the configuration of %s (it has %s) and run haldir reload there; otherwise set up %s",
			on.Node, list(on.Interfaces), strings.TrimSuffix(on.Why, " does not exist")), false
	}
	if step := on.repairResource(); step != "" {
		return step, false
	}
	names, never, down := downServers(on.Missing)
	if on.Missing == "" && drain().MatchString(on.Why) {
		return fmt.Sprintf("if %s is not kept out on purpose, correct this there: %s%s", on.Node, on.Why, details), false
	}
	if on.Lacks != "" || !down {
		what := cmp.Or(on.Missing, strings.TrimSpace(on.Lacks+" "+on.Why), "it takes no part in the election")
		return fmt.Sprintf("repair %s: %s%s", on.Node, what, details), false
	}
	verb := "start "
	for i, name := range names {
		if process, ok := strings.CutPrefix(name, "process "); ok {
			names[i] = process
			continue
		}
		kind, at, _ := strings.Cut(name, " ")
		address, _, _ := strings.Cut(at, "/")
		if listener, err := netip.ParseAddrPort(address); err == nil {
			names[i] = fmt.Sprintf("what listens on port %d", listener.Port())
		} else {
			names[i] = "the server that " + name + " checks"
		}
		if kind != "tcp" {
			verb = "start or repair " // the server might be running, but give wrong answers
		}
	}
	step = verb + join(names) + " on " + on.Node
	if !on.Master && !on.Leader && leaderPath().MatchString(on.Missing) {
		return "if " + on.Node + " is a replica, add leader = true to the tracker; otherwise " + step, true
	}
	if never {
		step += ", or correct the tracker"
	}
	return step, true
}

var (
	// drain matches the trackers with which operators keep a node out of the election.
	drain = lazyregexp.New(`^(file|number in|script) `)
	// leaderPath matches the checks that a healthy replica fails.
	leaderPath = lazyregexp.New(`/(primary|leader|master|read-write) `)
)

// downServers returns the names of the trackers in a text such as "tcp 127.0.0.1:80 and process haproxy are down". The
// result never is true if none of the trackers was ever up. The result down is false if the text is about something
// else.
func downServers(missing string) (names []string, never, down bool) {
	for _, end := range []string{" is down", " was never up"} {
		if name, found := strings.CutSuffix(missing, end); found {
			return []string{name}, end == " was never up", true
		}
	}
	for _, end := range []string{" are down", " were never up"} {
		if all, found := strings.CutSuffix(missing, end); found {
			return strings.Split(all, " and "), end == " were never up", true
		}
	}
	return nil, false, false
}

// failedUnit matches the name of a unit, and what has happened to it.
var failedUnit = lazyregexp.New(`([^\s(]+\.[a-z]+) (was stopped|has failed|ended|did not start)`)

// repairResource returns how to repair a node whose units or cloud addresses have failed; empty if something else has.
func (on On) repairResource() string {
	unit, earlier := failedUnit().FindStringSubmatch(on.Missing), strings.HasPrefix(on.Missing, "the last ")
	switch {
	case unit != nil && unit[2] == "was stopped":
		return fmt.Sprintf("run systemctl start %s on %s", unit[1], on.Node)
	case unit != nil && earlier:
		return fmt.Sprintf("systemctl status %s on %s shows the cause; mend it, then run haldir reload there", unit[1], on.Node)
	case unit != nil:
		return fmt.Sprintf("systemctl status %s on %s shows the cause", unit[1], on.Node)
	case earlier:
		return fmt.Sprintf("mend the cause on %s, then run haldir reload there", on.Node)
	}
	return ""
}
