package doctor

import "testing"

const strictFilter = `table inet strict { chain back { type filter hook prerouting priority 10
	meta l4proto icmpv6 accept
	fib saddr . mark . iif oif missing drop
}; }`

// The daemon has to find these faults even in a block without a service or a tracked port.
func TestVMACFaults(t *testing.T) {
	tests := map[string]struct {
		host  hostMaker
		rules string
	}{
		"strict reverse path filter": {director, strictFilter},
		"filtered bridge":            {bridgedDirector, dropsInvalid},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			w := test.host(t, "dr")
			w.cfg.Services = nil
			w.cfg.VRRP[0].VMAC = true
			w.nft(test.rules)
			in := w.clientPortInput()
			in.Host.Kernel = strippingSince
			if got := VMACFaults(in); len(got) != 1 {
				t.Errorf("found %+v, want one fault", got)
			}
			w.cfg.VRRP[0].VMAC = false
			if got := VMACFaults(w.clientPortInput()); len(got) > 0 {
				t.Errorf("without vmac: found %+v, want nothing", got)
			}
		})
	}
}

func TestVirtualMACBehindAStrictFilter(t *testing.T) {
	playAll(t, []fault{{
		name: "strict reverse path filter",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.cfg.VRRP[0].VMAC = true
			w.nft(strictFilter)
		},
		want: []string{UnusableVMAC},
		title: "with vmac, requests for 192.0.2.100 arrive on vr4.51.eth0, " +
			"where the firewall's strict reverse path filter drops them",
		evidence: "chain back of table inet strict",
	}})
}
