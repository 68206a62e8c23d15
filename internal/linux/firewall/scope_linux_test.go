package firewall

import (
	"fmt"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Each rule accepts one source. The real programs write it, and the kernel drops a request for TCP port 80.
func TestOnlyRulesForThePortMakeADropDependOnTheSource(t *testing.T) {
	testenv.Tool(t, "nft")
	testenv.Tool(t, "iptables-nft")
	const (
		nft = "nft add table inet f; nft add chain inet f in '{ type filter hook input priority 0; policy drop; }'; " +
			"nft add rule inet f in ip saddr 198.51.100.1 "
		iptables = "iptables-nft -P INPUT DROP; iptables-nft -A INPUT -s 198.51.100.1 -j ACCEPT "
	)
	tests := map[string]bool{
		nft + "accept":                                          true,
		nft + "tcp dport 80 accept":                             true,
		nft + "tcp dport 9512 accept":                           false,
		nft + "udp dport 80 accept":                             false,
		nft + "ip protocol vrrp accept":                         false,
		nft + "tcp dport != 22 accept":                          true,
		nft + "tcp dport 70-90 accept":                          true,
		nft + "tcp dport 81-90 accept":                          false,
		nft + "tcp dport 70-79 accept":                          false,
		nft + "tcp dport '{ 22, 80 }' accept":                   true,
		nft + "tcp dport '{ 22, 9512 }' accept":                 false,
		nft + "tcp dport != '{ 22, 9512 }' accept":              true,
		nft + "tcp dport '{ 22, 70-80 }' accept":                true,
		nft + "tcp dport '{ 70-79, 81-90 }' accept":             false,
		nft + "tcp sport 22 accept":                             true,
		iptables + "-p tcp --dport 80":                          true,
		iptables + "-p tcp --dport 22":                          false,
		iptables + "-p tcp --syn --dport 22":                    false,
		iptables + "-p udp":                                     false,
		iptables + "-p tcp -m multiport --dports 22,80":         true,
		iptables + "-p tcp -m multiport --dports 22,70:90":      true,
		iptables + "-p tcp -m multiport --dports 22,70:79,9512": false,
		iptables + "-p tcp -m multiport --sports 22,23":         true,
	}
	for script, want := range tests {
		s := newSite(t)
		s.run(script)
		s.Do(t, func() {
			if got := traceOfRequest(t); got.BySource != want {
				t.Errorf("%s: BySource = %v, want %v", script, got.BySource, want)
			}
		})
	}
}

func TestOnlyRulesForOtherInterfacesThanLoopbackMakeADropDependOnTheInterface(t *testing.T) {
	testenv.Tool(t, "nft")
	testenv.Tool(t, "iptables-nft")
	const (
		nft = "nft add table inet f; nft add chain inet f in '{ type filter hook input priority 0; policy drop; }'; " +
			"nft add rule inet f in "
		iptables = "iptables-nft -P INPUT DROP; iptables-nft -A INPUT -j ACCEPT "
	)
	tests := map[string]bool{
		nft + "iif lo accept":                      false,
		nft + "iifname lo accept":                  false,
		nft + "iifname eth1 accept":                true,
		nft + "iifname 'lo*' accept":               true,
		nft + "iifname '{ lo, eth1 }' accept":      true,
		nft + "iif eth0 drop":                      true,
		nft + "iifname eth1 udp dport 9513 accept": false,
		nft + "iifname vmap '{ eth1 : accept }'":   true,
		nft + "iifgroup 7 accept":                  true,
		nft + "meta mark 1 accept":                 true,
		nft + "ct mark 1 accept":                   true,
		iptables + "-m mark --mark 1":              true,
		iptables + "-m connmark --mark 1":          true,
		iptables + "-i lo":                         false,
		iptables + "-i eth1":                       true,
		iptables + "-i eth1 -p tcp --dport 80":     true,
		iptables + "-i eth1 -p tcp --dport 22":     false,
	}
	for script, want := range tests {
		s := newSite(t)
		s.run(script)
		s.Do(t, func() {
			if got := traceOfRequest(t); got.ByInterface != want {
				t.Errorf("%s: ByInterface = %v, want %v", script, got.ByInterface, want)
			}
		})
	}
}

func TestInterfaceRulesAfterTheDropAreToldApart(t *testing.T) {
	testenv.Tool(t, "nft")
	testenv.Tool(t, "iptables-nft")
	const nft = "nft 'table inet f { chain in { type filter hook input priority 0; policy drop; %s; }; }'"
	tests := map[string]bool{
		fmt.Sprintf(nft, "tcp dport 80 drop; iifname eth1 accept"):                      false,
		fmt.Sprintf(nft, "iifname eth1 accept; tcp dport 80 drop"):                      true,
		fmt.Sprintf(nft, "iifname eth0 drop; tcp dport 80 accept"):                      true,
		fmt.Sprintf(nft, "iifname eth1 accept"):                                         true,
		"iptables-nft -A INPUT -i eth1 -j ACCEPT; iptables-nft -I INPUT -p tcp -j DROP": false,
		"iptables-nft -A INPUT -i eth1 -j ACCEPT; iptables-nft -A INPUT -p tcp -j DROP": true,
	}
	for script, earlier := range tests {
		s := newSite(t)
		s.run(script)
		s.Do(t, func() {
			if got := traceOfRequest(t); !got.ByInterface || got.ByEarlierInterface != earlier {
				t.Errorf("%s: ByInterface = %v and ByEarlierInterface = %v, want true and %v",
					script, got.ByInterface, got.ByEarlierInterface, earlier)
			}
		})
	}
}

// traceOfRequest traces a request for TCP port 80, which the firewall has to drop.
func traceOfRequest(t *testing.T) PacketTrace {
	session, err := nftrace.Start()
	testenv.Must(t, err)
	errSend := session.Send(0, nftrace.Packet{
		In:          "eth0",
		Protocol:    rawip.TCP,
		Source:      netip.MustParseAddrPort("192.0.2.165:61000"),
		Destination: netip.MustParseAddrPort("192.0.2.2:80"),
	})
	traces, errStop := session.Stop()
	testenv.Must(t, errSend)
	testenv.Must(t, errStop)
	rules, err := ReadRules(t.Context())
	testenv.Must(t, err)
	if len(traces) != 1 {
		t.Fatalf("%d traces, want one", len(traces))
	}
	if _, dropped := traces[0].Dropped(); !dropped {
		t.Errorf("the request was not dropped: %v", traces[0].Steps)
	}
	return rules.PacketTrace(traces[0])
}
