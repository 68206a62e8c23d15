package doctor

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func nftRedirect(rule string) func(*ward) {
	return func(w *ward) {
		w.nft("table inet n { chain c { type nat hook prerouting priority -100; " + rule + "; }; }")
	}
}

func iptablesRedirect(rule string) func(*ward) {
	return func(w *ward) { w.loadRules("*nat\n-A PREROUTING -p tcp "+rule+"\nCOMMIT\n", "iptables-nft-restore") }
}

// The tracker checks port 8080, which the firewall only opens for redirected connections.
func TestRedirectedPortIsTestedWhereClientsConnect(t *testing.T) {
	testenv.HostOnly(t)
	nft, iptables := nftRedirect, iptablesRedirect
	const everywhere, loopback = "[::]:8080", "127.0.0.1:8080"
	tests := map[string]struct {
		rules  func(*ward)
		socket string
		want   ClientPortState
	}{
		"redirect":         {nft("tcp dport 80 redirect to :8080"), everywhere, Open},
		"another port":     {nft("tcp dport 3306 redirect to :8080"), everywhere, Open},
		"a map":            {nft("meta l4proto tcp redirect to : tcp dport map { 81 : 8080 }"), everywhere, Open},
		"dnat to the VIP":  {nft("tcp dport 80 dnat ip to 192.0.2.100:8080"), "192.0.2.100:8080", Open},
		"dnat to loopback": {nft("tcp dport 80 dnat ip to 127.0.0.1:8080"), loopback, Open},
		"REDIRECT":         {iptables("--dport 81 -j REDIRECT --to-ports 8080"), everywhere, Open},
		"multiport":        {iptables("-m multiport --dports 81,82 -j REDIRECT --to-ports 8080"), everywhere, Open},
		"DNAT to a port":   {iptables("--dport 81 -j DNAT --to-destination :8080"), everywhere, Open},
		"DNAT to the node": {iptables("--dport 81 -j DNAT --to-destination 192.0.2.2:8080"), everywhere, Open},
		"certain clients":  {nft("ip saddr 10.9.0.0/16 tcp dport 80 redirect to :8080"), everywhere, Doubtful},
		"a container":      {iptables("--dport 80 -j DNAT --to-destination 172.17.0.2:8080"), everywhere, Closed},
		"other targets":    {nft("tcp dport 80 redirect to :82"), everywhere, Closed},
		"other interfaces": {nft("iifname eth9 tcp dport 80 redirect to :8080"), everywhere, Closed},
		"UDP":              {nft("udp dport 80 redirect to :8080"), everywhere, Closed},
		"past the socket":  {nft("tcp dport 80 redirect to :8080"), loopback, Closed},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			proxy("ct status dnat accept\n", c.socket)(w)
			w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, "port = 80", "port = 8080", 1))
			w.sysctl("net/ipv4/conf/all/route_localnet", "1")
			c.rules(w)
			found := w.inspect()
			if len(found.ClientPorts) != 1 || found.ClientPorts[0].State != c.want {
				t.Errorf("got %+v, want state %d", found.ClientPorts, c.want)
			}
			if open := found.Ports["edge"].Open; (len(open) > 0) != (c.want == Open) {
				t.Errorf("the other node is told that %v are open", open)
			}
		})
	}
}

func TestRedirectDoesNotHideAClosedWebPort(t *testing.T) {
	testenv.HostOnly(t)
	for rule, want := range map[string]ClientPortState{letNoClient: Closed, "ct status dnat accept\n": Doubtful} {
		w := master(t, "dr")
		proxy(rule, "[::]:80")(w)
		nftRedirect("tcp dport 8000 redirect to :80")(w)
		found := w.inspect()
		if found.ClientPorts[0].State != want || !slices.Contains(found.Ports["edge"].Closed, "80/tcp") {
			t.Errorf("with %q, got %+v and %+v", rule, found.ClientPorts, found.Ports)
		}
	}
}

func TestEveryNodeNeedsTheRedirectOfAWebPort(t *testing.T) {
	testenv.HostOnly(t)
	w := master(t, "dr")
	proxy("ct status dnat accept\n", "[::]:8080")(w)
	w.cfg = loadConfig(t, "d1", strings.Replace(trackerText, "port = 80", "port = 8080", 1))
	web := []string{"80/tcp"}
	expect := func(situation string, change func(*Input), needed, missing []string) {
		t.Helper()
		in := w.clientPortInput()
		in.Needed = map[string][]string{"edge": web}
		change(&in)
		if p := Inspect(in).Ports["edge"]; !slices.Equal(p.Needed, needed) || !slices.Equal(p.Missing, missing) {
			t.Errorf("%s, %q are needed and %q are missing", situation, p.Needed, p.Missing)
		}
	}
	asIs := func(*Input) {}
	wasNeeded := func(in *Input) { in.Before = map[string]Ports{"edge": {Needed: web}} }
	expect("without the rule", wasNeeded, nil, web)
	expect("with the old iptables", func(in *Input) { in.Host.Firewall.Legacy = []string{"ip nat"} }, nil, nil)

	nftRedirect("ip daddr 192.0.2.100 tcp dport { 80, 81 } redirect to :8080")(w)
	expect("with the rule", asIs, web, nil)
	untested := func(in *Input) { in.Segment = nil }
	expect("before a test", untested, nil, nil)
	expect("after an earlier test", func(in *Input) { untested(in); wasNeeded(in) }, web, nil)
	w.cfg.VRRP[0].Notify = &config.Notify{}
	expect("with hooks", asIs, nil, nil)
}
