package pairverdict

import (
	"cmp"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/hindrance"
)

// Part is the verdict on one virtual router, service or node. The pair's state only shows the worst problem, so without
// parts, one lasting outage would mask every later one.
type Part struct {
	Name string // "web" for a virtual router, otherwise "service web" or "node lvs2"
	// State is never PairDiffers. That counts as OK here, because every reload passes through it.
	State        api.PairState
	Cause        Cause
	Text, Remedy string // empty for PairOK
	IsNode       bool
	// CheckFails is true for a service with too few real servers, and for a virtual router that isn't OK while a node
	// has a failing tracker or lacks something that clients need. A start or a lost message doesn't set it, so that
	// restarting haldir a few times doesn't look like a crash loop.
	CheckFails bool
	// Implied is true for a node as long as any virtual router is in a state other than "not served". The routers'
	// states then already reveal a node that's out, so it shouldn't be reported again.
	Implied bool
}

// Parts judges each virtual router, service and node separately. v must be the result of Judge for the same facts. A
// service is left out while its state is unknown.
func Parts(known eligibility.Facts, v Verdict) []Part {
	f := facts{known}
	unserved := f.unserved(v.By)
	allWell := !v.State.Worse(api.PairDiffers)
	anyServed := false
	var parts []Part
	for _, r := range f.Routers {
		router := Part{Name: r.Name, State: api.PairOK}
		if !allWell {
			router = f.routerPart(r)
		}
		anyServed = anyServed || router.State != api.PairNotServed
		parts = append(parts, f.serviceParts(r, unserved)...)
		parts = append(parts, router)
	}
	for _, n := range f.Nodes {
		node := f.nodePart(n)
		node.Implied = anyServed
		parts = append(parts, node)
	}
	return parts
}

func (f facts) routerPart(r eligibility.Router) Part {
	found := f.examine(&r, mastersOf(r, nil))
	if !found.state.Worse(api.PairDiffers) {
		return Part{Name: r.Name, State: api.PairOK}
	}
	line := found.sentence(r.Name, r.Address, false /* named */)
	text, remedy := f.withConntrack(found.state, line, f.remedy(found, r))
	return Part{
		Name:       r.Name,
		State:      found.state,
		Cause:      f.conntrackOr(found.state, found.cause),
		Text:       text,
		Remedy:     f.rollbackOr(found.state, remedy),
		CheckFails: slices.ContainsFunc(r.Members, eligibility.Member.Fails),
	}
}

// serviceParts returns a Part for each of r's services whose state is known. unserved lists the services that have too
// few real servers, and must be sorted.
func (f facts) serviceParts(r eligibility.Router, unserved []string) (parts []Part) {
	master, _ := r.Master()
	node, known := f.Node(master.Node)
	f.Routers = []eligibility.Router{r} // limits poolRemedy to this router; f is a copy
	remedy := ""
	for _, name := range r.Services {
		part := Part{Name: "service " + name, State: api.PairOK}
		if _, failed := slices.BinarySearch(unserved, name); failed {
			if remedy == "" {
				remedy = f.rollbackOr(api.PairNotServed, f.poolRemedy())
			}
			part.State = api.PairNotServed
			part.Cause = Cause{Name: api.CauseRealServers, Node: cmp.Or(master.Node, f.here())}
			part.Text = f.quorumLine([]string{name})
			part.Remedy = remedy
			part.CheckFails = true
		} else if !known || slices.Contains(node.Unchecked, name) {
			continue
		}
		parts = append(parts, part)
	}
	return parts
}

// nodePart judges a node independently of any virtual router. The node is "not redundant" if it's in maintenance,
// stopped, silent or has never been heard from, and OK otherwise.
func (f facts) nodePart(n eligibility.Node) Part {
	part := Part{Name: "node " + n.Name, State: api.PairOK, IsNode: true}
	member := eligibility.Member{Node: n.Name}
	alone := eligibility.Router{Members: []eligibility.Member{member}}
	for _, h := range f.Hindrances(alone, member) {
		if h.Is(hindrance.Maintenance, hindrance.Stopped, hindrance.Silent, hindrance.Unheard) {
			part.State = api.PairNotRedundant
			part.Cause = f.causeOf(h, n.Name)
			part.Text = "A node is out: " + f.describe(alone, member, h) + "."
			part.Remedy = f.nodeRemedy(part.State, alone)
			break
		}
	}
	return part
}
