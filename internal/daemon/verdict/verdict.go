// Package verdict states whether clients are served, by which node, and whether another node could
// take over now. It is a pure function of what is known about each node.
package verdict

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// State is the verdict in a word.
type State string

// The states of a pair or of one virtual router, from best to worst.
const (
	OK           State = "ok"            // a node serves, and another one can take over
	Differs      State = "differs"       // like OK, but the configurations differ
	Unknown      State = "unknown"       // a node serves; whether another one can take over is unknown
	NotRedundant State = "not redundant" // a node serves, and no other one can take over
	TwoMasters   State = "two masters"
	CutOff       State = "cut off" // this node does not serve, and cannot hear whether another one does
	NotServed    State = "not served"
)

var severity = []State{OK, Differs, Unknown, NotRedundant, TwoMasters, CutOff, NotServed}

func (s State) rank() int { return slices.Index(severity, s) }

// Worse reports whether s is worse than the other state.
func (s State) Worse(other State) bool { return s.rank() > other.rank() }

// Starting begins On.Passing while a node waits for the first results of its trackers.
const Starting = "is still starting"

// Facts holds everything that the verdict depends on.
type Facts struct {
	// Keyed is true if the nodes have a pair key, which lets one node reload both.
	Keyed bool
	// Unconfirmed is true if a change of the configuration waits to be confirmed. Until then, reloads are refused.
	Unconfirmed bool
	// CopyKey is the remedy if signed adverts need the pair key to be copied. It names the node to copy to or from. It
	// is empty if the keys are the same.
	CopyKey string
	Now     time.Time
	// Since is when this node started to listen to the other nodes.
	Since time.Time
	// Silence is the longest time without a message from a healthy node.
	Silence time.Duration
	// Nodes are all configured directors, including this one.
	Nodes   []Node
	Routers []Router
}

// Node is one director.
type Node struct {
	Name string
	Here bool // this node
	// Heard is when the last message from the node arrived, if it is not this node. Zero means never.
	Heard time.Time
	// Maintenance is set while an operator keeps the node from serving. Reason may be empty.
	Maintenance bool
	Reason      string
	// Stopped is set if the node's last message reported that haldir is stopped.
	Stopped bool
	// OtherConfig is set if the node's configuration differs from the local one.
	OtherConfig bool
	// DropsReceived and DropsSent are set if the node's firewall drops the adverts that the node receives or sends.
	DropsReceived, DropsSent bool
	// Unserved lists the services for which the node reaches too few real servers.
	Unserved []string
}

// Router is one virtual router and its state on each node.
type Router struct {
	Name    string
	Address string // the first of its virtual addresses
	// On contains an entry for each node that takes part in the election. Unnamed is set if the configuration
	// names no nodes, so the list might be incomplete.
	On      []On
	Unnamed bool
	// Station is the MAC address of a device that is not a director, but also uses the virtual address. It is empty if
	// there is no such device.
	Station string
	// Server is the address of the real server that has this MAC address, if it is one.
	Server string
	// Lost names an interface of the router on which this node and another one no longer hear each other. Apart names
	// the two nodes.
	Lost, Apart string
	// Isolated is set if a second master is heard only through the gateway.
	Isolated bool
	// Unwatched is set if the master has no evidence that clients are served.
	Unwatched bool
}

// On is the state of a virtual router on one node.
type On struct {
	Node string
	// Master is set while the node is master, according to its messages or adverts.
	Master bool
	// Leaving is set if another node has last reported that it gives the role up. It may have stopped since.
	Leaving bool
	// Lacks is an address that the node does not hold although it is master, or would not hold if it became master. The
	// field Why then completes a sentence that begins with the address, as in "is missing".
	Lacks string
	// Missing describes what the node's host lacks to serve the router, as in "eth1 does not exist". The field Lacks is
	// then the address that the node cannot hold for that reason. Lacks is empty if the reason concerns the services.
	Missing string
	// Outage describes why the clients of a master are not served, although its host lacks nothing. Remedy is the next
	// step, which only the node itself knows.
	Outage, Remedy string
	// Untaken is set if a cloud does not route the addresses to the node. It completes a sentence that begins with the
	// node's name, as in "is taking it".
	Untaken string
	// Can is set if the node would take over from a failed master. Otherwise the field Why might give the reason, as in
	// "tracker uplink is down".
	Can bool
	Why string
	// Passing is set if the node is only briefly unable to take over. It completes a sentence that begins with the
	// node's name, as in "is still starting".
	Passing string
	// Silent is the time at which the node fell silent, if it was master until then. It is zero otherwise.
	Silent time.Time
	// Untold is set if the node has too many virtual routers for its messages, and left out this one.
	Untold bool
	// Deaf is set if the node cannot receive adverts for this router.
	Deaf bool
	// Interfaces lists the node's interfaces. It is set only if the node lacks this router's interface.
	Interfaces []string
	// Leader is set if a tracker of the router has leader = true.
	Leader bool
	// Quiet is set if a second master sends no adverts: its host only answers requests for the addresses.
	Quiet bool
}

// follows reports whether the node is a healthy replica, which takes over when it becomes the leader.
func (on On) follows() bool { return on.Why == track.NotLeader }

// Verdict is the state of the pair.
type Verdict struct {
	State State
	// Text is the first entry in Lines. There is one line for each kind of state, the worst first.
	Text  string
	Lines []string
	// Served is set if every virtual address is held and every service has enough real servers. The field By lists the
	// masters.
	Served bool
	By     []string
	// Remedy is the first step towards a better state, or empty.
	Remedy string
}

// Judge returns the verdict. Virtual routers in the same state share one line.
func Judge(f Facts) Verdict {
	v := Verdict{State: OK, Served: true}
	type group struct {
		finding
		first            Router
		names, addresses []string // of all its routers
	}
	var groups []*group
	var masters []On // reused for each router
	for _, r := range f.Routers {
		masters = slices.DeleteFunc(append(masters[:0], r.On...), func(on On) bool { return !on.Master })
		r.Unwatched = r.Unwatched || r.Lost != "" || len(masters) == 1 && len(f.unserved([]string{masters[0].Node})) > 0
		found := f.judge(r, masters)
		if found.state == NotServed && len(masters) > 0 {
			r.Address = cmp.Or(masters[0].Lacks, r.Address)
		}
		v.Served = v.Served && found.state != NotServed && found.state != CutOff
		if len(masters) > 0 && !slices.Contains(v.By, masters[0].Node) {
			v.By = append(v.By, masters[0].Node)
		}
		i := slices.IndexFunc(groups, func(g *group) bool { return g.finding == found })
		if i < 0 {
			i, groups = len(groups), append(groups, &group{finding: found, first: r})
		}
		g := groups[i]
		g.names, g.addresses = append(g.names, r.Name), append(g.addresses, r.Address)
	}
	slices.SortStableFunc(groups, func(a, b *group) int { return cmp.Compare(b.state.rank(), a.state.rank()) })
	services := f.unserved(v.By)
	for _, g := range groups {
		if g.state != OK || v.Served && len(services) == 0 { // an outage is never followed by "OK"
			v.Lines = append(v.Lines, g.sentence(list(g.names), list(g.addresses), len(groups) > 1))
		}
	}
	if len(groups) == 0 {
		v.Lines = []string{"OK: no virtual router is configured."}
	} else {
		v.State, v.Remedy = groups[0].state, f.remedy(groups[0].state, groups[0].first)
	}
	if len(services) > 0 {
		v.State, v.Served, v.Remedy = NotServed, false, f.poolRemedy()
		v.Lines = append([]string{fmt.Sprintf("Not served: too few real servers of %s answer clients.", list(services))}, v.Lines...)
	}
	if f.Unconfirmed && v.State.rank() >= TwoMasters.rank() {
		v.Remedy = strings.TrimSuffix("if the unconfirmed change is the cause, run haldir rollback; otherwise "+v.Remedy, "; otherwise ")
	}
	v.Text = v.Lines[0]
	return v
}

// unserved returns the services for which the masters reach too few real servers.
func (f Facts) unserved(masters []string) []string {
	var all []string
	for _, n := range f.Nodes {
		if slices.Contains(masters, n.Name) {
			all = append(all, n.Unserved...)
		}
	}
	slices.Sort(all)
	return slices.Compact(all)
}

// node returns a configured director by its name.
func (f Facts) node(name string) (n Node, known bool) {
	return slicesx.Find(f.Nodes, func(n Node) bool { return n.Name == name })
}

// silent reports whether another node sends no messages.
func (f Facts) silent(n Node) bool { return !n.Here && f.Now.Sub(n.Heard) > f.Silence }

// finding is the state of a virtual router, and the reason.
type finding struct {
	state State
	text  string
	// holder names the master if it holds the addresses, but clients are not served or might reach another station.
	holder string
}

// judge returns the state of one virtual router.
func (f Facts) judge(r Router, masters []On) finding {
	if len(masters) == 1 && r.Server != "" {
		return finding{TwoMasters, fmt.Sprintf("real server %s answers for it, so clients may bypass %s", r.Server, masters[0].Node), masters[0].Node}
	}
	if len(masters) == 1 && r.Station != "" {
		return finding{TwoMasters, fmt.Sprintf("clients may reach the MAC address %s instead of %s", r.Station, masters[0].Node), masters[0].Node}
	}
	if len(masters) == 1 && masters[0].Missing != "" && masters[0].Lacks == "" {
		return finding{NotServed, masters[0].Missing, masters[0].Node}
	}
	state, text := f.compare(r, masters)
	if len(masters) == 1 && masters[0].Outage != "" && state != NotServed {
		return finding{NotServed, masters[0].Outage, masters[0].Node}
	}
	if r.Lost != "" && state.rank() <= Differs.rank() {
		state, text = NotRedundant, fmt.Sprintf("%s has the address, but %s no longer hear each other on %s", masters[0].Node, r.Apart, r.Lost)
	}
	state, text = f.withFirewalls(r, state, text)
	return finding{state: state, text: text}
}

// compare compares the states of a virtual router on all nodes.
func (f Facts) compare(r Router, masters []On) (State, string) {
	serves := "serves"
	if r.Unwatched {
		serves = "has the address"
	}
	switch len(masters) {
	case 0:
		if on, deaf := f.deaf(r); deaf {
			return CutOff, fmt.Sprintf("%s on %s, which cannot tell whether another node serves", on.Why, on.Node)
		}
		var why []string
		for _, on := range r.On {
			_, reason := f.standby(on, nil)
			why = append(why, reason)
		}
		return NotServed, strings.Join(why, ", ")
	case 1:
	default:
		return TwoMasters, join(slicesx.Map(masters, func(on On) string { return on.Node })) + " are master"
	}
	master := masters[0]
	serving := master.Node + " " + serves
	switch {
	case master.Missing != "":
		return NotServed, fmt.Sprintf("%s on %s", master.Missing, master.Node)
	case master.Lacks != "":
		return NotServed, fmt.Sprintf("it %s on %s", master.Why, master.Node)
	case master.Untaken != "":
		return NotServed, master.Node + " " + master.Untaken
	case len(r.On) == 1 && r.Unnamed:
		return Unknown, serving + ", and no other node has been heard"
	case len(r.On) == 1:
		return OK, serving + "; no other node is configured"
	}
	best, why, ready := NotServed, []string{}, ""
	for _, on := range r.On {
		if on.Master {
			continue
		}
		state, reason := f.standby(on, f.unserved([]string{master.Node}))
		if state.rank() < best.rank() {
			best, ready = state, on.Node
		}
		why = append(why, reason)
	}
	follows := slices.ContainsFunc(r.On, func(on On) bool { return on.Node == ready && on.follows() })
	switch n, _ := f.node(master.Node); {
	case best == OK && n.OtherConfig:
		return Differs, fmt.Sprintf("%s, %s can take over, but %s has a different configuration", serving, ready, master.Node)
	case best == OK && follows:
		return OK, fmt.Sprintf("%s is the leader and %s; %s follows if it becomes the leader", master.Node, serves, ready)
	case best == OK:
		return OK, fmt.Sprintf("%s, %s can take over", serving, ready)
	case best == Differs:
		return Differs, serving + ", " + strings.Join(why, ", ")
	}
	return best, serving + ", but " + strings.Join(why, ", ")
}

// deaf reports whether this node receives neither adverts nor messages from another node. If so, it also returns the
// router's state on this node.
func (f Facts) deaf(r Router) (here On, deaf bool) {
	for _, on := range r.On {
		if n, known := f.node(on.Node); on.Deaf {
			here, deaf = on, true
		} else if known && f.Now.Sub(n.Heard) <= f.Silence {
			return On{}, false
		}
	}
	return here, deaf
}

// standby reports whether a node could take over, and if not, why. The services in the list unserved do not count,
// because the master does not serve them either.
func (f Facts) standby(on On, unserved []string) (State, string) {
	n, known := f.node(on.Node)
	fewer := slices.DeleteFunc(slices.Clone(n.Unserved), func(s string) bool { return slices.Contains(unserved, s) })
	switch silent := f.Now.Sub(n.Heard); {
	case !known:
		return Unknown, fmt.Sprintf("the state of %s is unknown", on.Node)
	case n.Here:
	case n.Heard.IsZero() && f.Now.Sub(f.Since) < f.Silence:
		return Unknown, fmt.Sprintf("%s has not been heard yet", n.Name)
	case n.Heard.IsZero():
		return Unknown, fmt.Sprintf("%s has not been heard since this node started %s ago: it does not run haldir, or UDP port 9513 is filtered", n.Name, short(f.Now.Sub(f.Since)))
	case silent > f.Silence && n.Maintenance:
		return NotRedundant, fmt.Sprintf("%s, and has been silent for %s", n.inMaintenance(), short(silent))
	case n.Stopped && !n.Maintenance:
		return NotRedundant, fmt.Sprintf("haldir was stopped on %s %s ago", n.Name, short(silent))
	case silent > f.Silence:
		return NotRedundant, fmt.Sprintf("%s has been silent for %s", n.Name, short(silent))
	}
	switch {
	case n.Maintenance:
		return NotRedundant, n.inMaintenance()
	case !on.Silent.IsZero():
		return NotRedundant, fmt.Sprintf("%s has been silent for %s", n.Name, short(f.Now.Sub(on.Silent)))
	case on.Missing != "":
		return NotRedundant, fmt.Sprintf("%s on %s", on.Missing, n.Name)
	case on.Lacks != "":
		return NotRedundant, fmt.Sprintf("%s %s on %s", on.Lacks, on.Why, n.Name)
	case on.Passing != "":
		return NotRedundant, n.Name + " " + on.Passing
	case on.Why != "" && !on.follows():
		return NotRedundant, fmt.Sprintf("%s on %s", on.Why, n.Name)
	case on.Untold:
		return Unknown, n.Name + " has too many virtual routers to report them all"
	case !on.Can && !on.follows():
		return NotRedundant, n.Name + " does not take part in the election"
	case len(fewer) > 0:
		return NotRedundant, fmt.Sprintf("%s reaches too few real servers of %s", n.Name, list(fewer))
	case n.OtherConfig:
		return Differs, fmt.Sprintf("%s can take over, but has a different configuration", n.Name)
	case on.follows():
		return OK, n.Name + " is not the leader"
	case on.Leader:
		return NotRedundant, n.Name + " also claims to be the leader"
	}
	return OK, n.Name + " waits to take over"
}

func (n Node) inMaintenance() string {
	if n.Reason == "" {
		return n.Name + " is in maintenance"
	}
	return fmt.Sprintf("%s is in maintenance (%s)", n.Name, n.Reason)
}

// beginnings maps a state to the first words of its line in the verdict.
var beginnings = map[State]string{
	OK: "OK", Differs: "Redundant with a difference", Unknown: "Unknown whether another node can take over",
	NotRedundant: "Not redundant", TwoMasters: "Two masters", CutOff: "Cut off",
}

// sentence returns the line of the verdict for some virtual routers. If the argument named is true, the line includes
// the routers' names.
func (g finding) sentence(names, addresses string, named bool) string {
	switch {
	case g.state == TwoMasters && g.holder != "":
		return fmt.Sprintf("Another host has %s: %s.", addresses, g.text)
	case g.state == NotServed && g.holder != "":
		return fmt.Sprintf("Not served: %s has %s, but %s there.", g.holder, addresses, g.text)
	case g.state == NotServed:
		return fmt.Sprintf("Nobody has %s: %s.", addresses, g.text)
	case named:
		return fmt.Sprintf("%s (%s): %s.", beginnings[g.state], names, g.text)
	}
	return fmt.Sprintf("%s: %s.", beginnings[g.state], g.text)
}

// shown is how many names a sentence lists.
const shown = 3

// list joins the first names, and counts the others.
func list(all []string) string {
	if more := len(all) - shown; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(all[:shown], ", "), more)
	}
	return join(all)
}

// join joins all names with commas, and the last one with "and".
func join(all []string) string {
	if len(all) < 2 {
		return strings.Join(all, "")
	}
	return strings.Join(all[:len(all)-1], ", ") + " and " + all[len(all)-1]
}

// short formats a duration for a sentence, rounded down.
func short(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d.Milliseconds())
	case d < time.Minute:
		return fmt.Sprintf("%d s", int(d.Seconds()))
	case d < time.Hour:
		return fmt.Sprintf("%d min", int(d.Minutes()))
	case d < 48*time.Hour:
		return fmt.Sprintf("%d h", int(d.Hours()))
	}
	return fmt.Sprintf("%d days", int(d.Hours()/24))
}
