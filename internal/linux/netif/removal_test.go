package netif

import (
	"net/netip"
	"strings"
	"testing"
)

func TestRemovalByHandKeepsTheHostReachable(t *testing.T) {
	on := func(ifname, prefix string) PresentAddress {
		return PresentAddress{Interface: ifname, Prefix: netip.MustParsePrefix(prefix)}
	}
	virtual := on("eth0", "192.0.2.101/24")
	virtual.Proto = Protocol
	const noCommand = "choose a different virtual address"
	tests := []struct {
		remove, other PresentAddress
		begins        string
	}{
		{
			on("eth0.7", "192.0.2.100/24"), on("eth0.7", "192.0.2.2/24"),
			"sysctl -w net.ipv4.conf.eth0/7.promote_secondaries=1 && ip address del 192.0.2.100/24 dev eth0.7",
		},
		{on("eth0", "2001:db8::100/64"), on("eth0", "2001:db8::2/64"), "ip address del"},
		{on("tunl0", "192.0.2.100/32"), on("eth0", "192.0.2.2/24"), "ip address del"},
		{on("lo", "192.0.2.100/24"), on("eth0", "192.0.2.2/24"), "ip address del"},
		{on("eth0", "192.0.2.100/24"), on("eth0", "10.1.0.2/24"), "if this host needs no route through 192.0.2.0/24: ip"},
		{on("eth0", "192.0.2.100/24"), on("eth1", "10.1.0.2/24"), noCommand},
		{on("eth0", "192.0.2.100/32"), on("lo", "127.0.0.1/8"), noCommand},
		{on("eth0", "2001:db8::100/64"), on("eth0", "fe80::2/64"), noCommand},
		{on("eth0", "192.0.2.100/24"), virtual, noCommand},
	}
	for _, tt := range tests {
		got := HowToRemove(tt.remove.Address, []PresentAddress{tt.remove, tt.other})
		if !strings.HasPrefix(got, tt.begins) {
			t.Errorf("%s with %s: got %q, want %q", tt.remove, tt.other, got, tt.begins)
		}
	}
}
