package doctor

import "slices"

// IsOfFirewall reports whether a finding is about packets that netfilter drops.
func (f Finding) IsOfFirewall() bool {
	return slices.ContainsFunc(firewallKinds, func(k Kind) bool { return k.ID == f.ID })
}
