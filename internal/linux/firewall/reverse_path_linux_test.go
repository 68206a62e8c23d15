package firewall

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestStrictFilters(t *testing.T) {
	testenv.Tool(t, "nft")
	testenv.Tool(t, "iptables-nft")
	nft := func(rules string) string {
		return "nft 'table inet t { chain c { type filter hook prerouting priority 10; " + rules + "; }; }'"
	}
	const strict = "fib saddr . mark . iif oif missing counter drop"
	const rpfilter = "iptables-nft -t raw -A PREROUTING -m rpfilter "
	tests := []struct{ script, want string }{
		{nft(strict), "46"},
		{nft("icmpv6 type nd-router-advert accept; meta nfproto ipv6 " + strict), "6"},
		{nft("iif lo accept; udp dport 68 accept; fib saddr . iif oif 0 drop"), "46"},
		{nft("fib saddr . mark oif missing drop"), ""},
		{nft("fib saddr . iif oif missing counter"), ""},
		{nft("fib saddr . iif oif exists drop"), ""},
		{nft(`iifname "eth0" ` + strict), ""},
		{nft(`iifname "vr6.*" accept; ` + strict), ""},
		{nft("tcp dport 80 accept; " + strict), ""},
		{nft(`iifname vmap { "vr6.1.eth0" : accept }; ` + strict), ""},
		{rpfilter + "--invert --validmark -j DROP", "4"},
		{rpfilter + "--invert --loose -j DROP", ""},
	}
	for _, test := range tests {
		s := newSite(t)
		s.run(test.script)
		s.Do(t, func() {
			rules, err := ReadRules(t.Context())
			got := ""
			for _, filter := range rules.StrictFilters() {
				got += map[bool]string{false: "4", true: "6"}[filter.IPv6]
			}
			if err != nil || got != test.want {
				t.Errorf("%s: filters the IP families %q (%v), want %q", test.script, got, err, test.want)
			}
		})
	}
}
