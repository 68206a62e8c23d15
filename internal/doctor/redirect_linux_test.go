package doctor

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The tracker checks port 80, which the firewall only opens for redirected connections.
func TestRedirectedPortIsNotCalledClosed(t *testing.T) {
	testenv.HostOnly(t)
	nft := func(rule string) func(*ward) {
		return func(w *ward) {
			w.nft("table inet n { chain c { type nat hook prerouting priority -100; tcp dport 81 " + rule + "; }; }")
		}
	}
	iptables := func(program, target string) func(*ward) {
		return func(w *ward) {
			w.loadRules("*nat\n-A PREROUTING -p tcp --dport 81 -j "+target+"\nCOMMIT\n", program+"-nft-restore")
		}
	}
	const everywhere, loopback = "[::]:80", "127.0.0.1:80"
	tests := map[string]struct {
		rules  func(*ward)
		socket string
		want   ClientPortState
	}{
		"redirect":                {nft("redirect to :80"), everywhere, Doubtful},
		"dnat to the VIP":         {nft("dnat ip to 192.0.2.100:80"), everywhere, Doubtful},
		"dnat to loopback":        {nft("dnat ip to 127.0.0.1:80"), loopback, Doubtful},
		"REDIRECT":                {iptables("iptables", "REDIRECT --to-ports 80"), everywhere, Doubtful},
		"REDIRECT with IPv6":      {iptables("ip6tables", "REDIRECT --to-ports 80"), everywhere, Doubtful},
		"DNAT to a port":          {iptables("iptables", "DNAT --to-destination :80"), everywhere, Doubtful},
		"DNAT to the node":        {iptables("iptables", "DNAT --to-destination 192.0.2.2:80"), everywhere, Doubtful},
		"DNAT to a container":     {iptables("iptables", "DNAT --to-destination 172.17.0.2:80"), everywhere, Closed},
		"dnat to a container":     {nft("dnat ip to 172.17.0.2:80"), everywhere, Closed},
		"redirect to other ports": {nft("redirect to :82"), everywhere, Closed},
		"redirect past a socket":  {nft("redirect to :80"), loopback, Closed},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			proxy("ct status dnat accept\n", c.socket)(w)
			c.rules(w)
			found := w.inspect()
			if len(found.ClientPorts) != 1 || found.ClientPorts[0].State != c.want || len(found.Gaps) > 0 {
				t.Errorf("got %+v and the gaps %+v, want state %d", found.ClientPorts, found.Gaps, c.want)
			}
			if closed := found.Ports["edge"].Closed; c.want != Closed && len(closed) > 0 {
				t.Errorf("the other node is told that %v is closed", closed)
			}
		})
	}
}
