package eligibility

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/vrrp"
)

// lostAdverts collects the names and addresses of a block's nodes, which package doctor needs in order to suggest a fix
// when two masters don't hear each other's adverts.
func (in *Inputs) lostAdverts(block config.VRRP) doctor.LostAdverts {
	here := in.Config.Node
	lost := doctor.LostAdverts{Block: block, Known: make(map[string][]netip.Addr)}
	for _, r := range block.Routers() {
		source := in.Sources[r.Name]
		// Sources is empty without HearAdverts, as in the verdict for hooks, so fall back on the master's own address.
		if role := in.Roles[r.Name]; role.State == vrrp.Master {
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
	// The config names no nodes and none was heard, so the advice needs a placeholder.
	if len(others) == 0 {
		others = []string{"THE OTHER NODE"}
	}
	lost.Nodes = append(others, here)
	// Sort the names so that every node gives the same advice.
	slices.Sort(lost.Nodes)
	return lost
}

// hasTwoMasters reports whether more than one member is master.
func (r Router) hasTwoMasters() bool {
	first, _ := r.Master()
	return slices.ContainsFunc(r.Members, func(member Member) bool {
		return member.Master && member.Node != first.Node
	})
}
