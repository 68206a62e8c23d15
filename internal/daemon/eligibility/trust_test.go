package eligibility

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

var noon = time.Date(2026, 1, 2, 12, 0, 0, 0, time.UTC)

func TestTrusted(t *testing.T) {
	sender := func(node, from string, age time.Duration) peermsg.Peer {
		m := peermsg.Message{Node: node, RunID: node + from, Routers: []peermsg.Router{{Name: "edge"}}}
		return peermsg.Peer{Message: m, From: netip.MustParseAddr(from), Since: noon.Add(-age)}
	}
	second := sender("lvs2", "192.0.2.2", time.Minute)
	signed := second
	signed.Signed = true
	forged := sender("lvs2", "192.0.2.66", time.Hour)
	invented := sender("lvs9", "192.0.2.99", 2*time.Hour)
	unrelated := sender("web1", "192.0.2.7", 2*time.Hour)
	unrelated.Addresses = []netip.Addr{netip.MustParseAddr("192.0.2.200")}
	named := configtest.Pair("lvs1")
	unnamed := configtest.Pair("lvs1")
	unicast := configtest.Pair("lvs1")
	unnamed.VRRP[0].Priorities = config.Priorities{All: 100}
	unicast.VRRP[0].Peers = []netip.Addr{second.From}
	adverts := []netip.Addr{second.From}
	tests := []struct {
		name    string
		config  *config.Config
		masters []netip.Addr
		heard   []peermsg.Peer
		want    []peermsg.Peer
	}{
		{
			name:    "whose adverts were heard",
			config:  named,
			masters: adverts,
			heard:   []peermsg.Peer{forged, second, invented},
			want:    []peermsg.Peer{second},
		},
		{
			name:   "who is a peer",
			config: unicast,
			heard:  []peermsg.Peer{forged, second, invented},
			want:   []peermsg.Peer{second},
		},
		{
			name:   "a backup, by its name",
			config: named,
			heard:  []peermsg.Peer{second, invented},
			want:   []peermsg.Peer{second},
		},
		{
			name:   "the node that has had the name longer",
			config: named,
			heard:  []peermsg.Peer{second, forged},
			want:   []peermsg.Peer{forged},
		},
		{
			name:    "the node that signs, even if another has the name and sends adverts",
			config:  named,
			masters: []netip.Addr{forged.From},
			heard:   []peermsg.Peer{signed, forged},
			want:    []peermsg.Peer{signed},
		},
		{
			name:   "the node that signs where there are no names",
			config: unnamed,
			heard:  []peermsg.Peer{invented, signed},
			want:   []peermsg.Peer{signed},
		},
		{
			name:   "no other node with the name of this one",
			config: named,
			heard:  []peermsg.Peer{sender("lvs1", "192.0.2.66", time.Hour), second},
			want:   []peermsg.Peer{second},
		},
		{
			name:   "one where there are no names",
			config: unnamed,
			heard:  []peermsg.Peer{second, sender("lvs3", "192.0.2.3", time.Second)},
			want:   []peermsg.Peer{second},
		},
		{
			name:   "none of another pair where there are no names",
			config: unnamed,
			heard:  []peermsg.Peer{unrelated, second},
			want:   []peermsg.Peer{second},
		},
		{
			name:    "a master where there are no names",
			config:  unnamed,
			masters: adverts,
			heard:   []peermsg.Peer{second, invented},
			want:    []peermsg.Peer{second},
		},
	}
	for _, tt := range tests {
		got := Trusted(tt.config, tt.masters, tt.heard)
		sameRun := func(a, b peermsg.Peer) bool { return a.RunID == b.RunID }
		if !slices.EqualFunc(got, tt.want, sameRun) {
			t.Errorf("%s: believed %+v, want %+v", tt.name, got, tt.want)
		}
	}
}

// Without priorities by name, directors with a common virtual address belong together. If a node hasn't sent all its
// addresses, the names of its virtual routers decide.
func TestDirectorsConcernEachOtherWithoutNames(t *testing.T) {
	c := &config.Config{
		Node: "lvs1",
		VRRP: []config.VRRP{
			{Name: "edge", Priorities: config.Priorities{All: 100}, Addresses: []netip.Prefix{configtest.VIP.Prefix}},
		},
	}
	ours := configtest.VIP.Prefix.Addr()
	other := netip.MustParseAddr("192.0.2.200")
	tests := []struct {
		router    string
		addresses []netip.Addr
		partial   bool
		want      bool
	}{
		{router: "edge", want: true},
		{router: "other", want: false},
		{router: "edge", addresses: []netip.Addr{other}, want: false},
		{router: "edge", addresses: []netip.Addr{other}, partial: true, want: true},
		{router: "other", addresses: []netip.Addr{other, ours}, want: true},
	}
	for _, test := range tests {
		p := peermsg.Peer{
			From: netip.MustParseAddr("192.0.2.2"),
			Message: peermsg.Message{
				Node:         "x",
				ConfigDigest: "0123",
				Routers:      []peermsg.Router{{Name: test.router}},
				Addresses:    test.addresses,
				Partial:      test.partial,
			},
		}
		if got := InCluster(c, nil, p); got != test.want {
			t.Errorf("%+v: it concerns this one: %v", test, got)
		}
		trusted := Trusted(c, nil, []peermsg.Peer{p})
		isTrusted := len(trusted) == 1
		if isTrusted != test.want {
			t.Errorf("%+v: it is trusted: %v", test, isTrusted)
		}
	}
}

// The key hasn't identified lvs2 in these cases, because it's down, lacks the key or runs 0.13.0.
func TestOnlyASenderWithItsOwnKeyAndVIPsIsANamesake(t *testing.T) {
	c := configtest.Pair("lvs1")
	from := netip.MustParseAddr("192.0.2.2")
	others := []netip.Addr{netip.MustParseAddr("192.0.2.200")}
	tests := map[string]struct {
		otherKey  bool
		addresses []netip.Addr
		masters   []netip.Addr
		stays     bool
	}{
		"another key and other VIPs": {otherKey: true, addresses: others},
		"the same, but our master":   {otherKey: true, addresses: others, masters: []netip.Addr{from}, stays: true},
		"a wrong key and our VIPs":   {otherKey: true, addresses: c.VIPs(), stays: true},
		"a wrong key, VIPs unknown":  {otherKey: true, stays: true},
		"no key and changed VIPs":    {addresses: others, stays: true},
	}
	for name, test := range tests {
		p := peermsg.Peer{Node: "lvs2", Addresses: test.addresses, From: from, OtherKey: test.otherKey}
		if stays := len(WithoutNamesakes(c, test.masters, []peermsg.Peer{p})) == 1; stays != test.stays {
			t.Errorf("%s: it stays: %v", name, stays)
		}
	}
}
