package eligibility

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/vrrp"
)

// lostAdverts collects what the advice for two masters needs to know about the nodes of a block.
func (in *Inputs) lostAdverts(block config.VRRP) doctor.LostAdverts {
	here := in.Config.Node
	lost := doctor.LostAdverts{Block: block, Known: make(map[string][]netip.Addr)}
	for _, r := range block.Routers() {
		source := in.Sources[r.Name]
		if role := in.Roles[r.Name]; role.State == vrrp.Master { // the verdict for hooks has no Sources
			source = cmp.Or(source, role.Master)
		}
		lost.Known[here] = append(lost.Known[here], source)
	}
	others := in.others(block)
	for _, node := range others {
		if sender := in.Latest(node); sender != nil && sender.Interface == block.Interface {
			lost.Known[node] = []netip.Addr{sender.From.Unmap()}
			lost.MessagesArrive = lost.MessagesArrive || !sender.Silent(in.Now)
		}
	}
	if len(others) == 0 { // the configuration names no nodes, and none was heard
		others = []string{"THE OTHER NODE"}
	}
	lost.Nodes = append(others, here)
	slices.Sort(lost.Nodes) // the line has to be the same on all nodes
	return lost
}

// hasTwoMasters reports whether more than one member is master.
func (r Router) hasTwoMasters() bool {
	first, _ := r.Master()
	return slices.ContainsFunc(r.Members, func(member Member) bool {
		return member.Master && member.Node != first.Node
	})
}
