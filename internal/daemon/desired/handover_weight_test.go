package desired

import (
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/vrrp"
)

// TestDirectorsGetNoNewConnectionsDuringAHandover: in a pair of two machines each director is also a real server.
// While both may have the IPVS entries, neither sends new connections to the other.
func TestDirectorsGetNoNewConnectionsDuringAHandover(t *testing.T) {
	now := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)
	own := netip.MustParseAddr("192.0.2.2")
	peer := netip.MustParseAddr("192.0.2.3")
	third := netip.MustParseAddr("192.0.2.11")
	listen := netip.MustParseAddrPort("192.0.2.100:80")
	pool := func(reals ...netip.Addr) *config.Config {
		c := &config.Config{
			VRRP: []config.VRRP{{Name: "edge", Priority: 100, Interval: time.Second}},
			Services: []config.Service{{
				Name:      "web",
				VRRP:      "edge",
				Protocol:  "tcp",
				Forward:   "dr",
				Scheduler: "rr",
				Listen:    []netip.AddrPort{listen},
				Pool:      config.Pool{Quorum: 1},
			}},
		}
		for _, r := range reals {
			c.Services[0].Real = append(c.Services[0].Real, config.Real{Address: r, Weight: 5})
		}
		return c
	}
	withLoadAlways := func(c *config.Config) *config.Config {
		c.Services[0].LoadAlways = true
		return c
	}
	masterFor := func(d time.Duration) Role {
		return Role{State: vrrp.Master, Since: now.Add(-d), Decided: true}
	}
	persistent := pool(own, peer)
	persistent.Services[0].Persistence = time.Minute
	tests := []struct {
		name   string
		config *config.Config
		role   Role
		peers  []netip.Addr
		known  NodeServers
		want   map[netip.Addr]uint32
		next   time.Time
	}{
		{
			name:   "a new master",
			config: pool(own, peer, third),
			role:   masterFor(time.Second),
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{own: 5, peer: 0, third: 5},
			next:   now.Add(4 * time.Second),
		},
		{
			name:   "a new master, after one node has unloaded",
			config: pool(own, peer, third),
			role:   masterFor(time.Second),
			peers:  []netip.Addr{peer, third},
			known:  NodeServers{Unloaded: []netip.Addr{third}},
			want:   map[netip.Addr]uint32{own: 5, peer: 0, third: 5},
			next:   now.Add(4 * time.Second),
		},
		{
			name:   "one that leaves for an unknown successor",
			config: pool(own, peer),
			role:   Role{State: vrrp.Leaving, Decided: true},
			peers:  []netip.Addr{peer},
			known:  NodeServers{Unloaded: []netip.Addr{peer}},
			want:   map[netip.Addr]uint32{own: 5, peer: 0},
			next:   now.Add(time.Second),
		},
		{
			name:   "one that leaves for a known successor",
			config: pool(own, peer, third),
			role:   Role{State: vrrp.Leaving, Decided: true},
			peers:  []netip.Addr{peer, third},
			known:  NodeServers{Successor: []netip.Addr{peer}},
			want:   map[netip.Addr]uint32{own: 0, peer: 5, third: 0},
			next:   now.Add(time.Second),
		},
		{
			name:   "one that is about to be preempted",
			config: pool(own, peer),
			role:   masterFor(time.Hour),
			peers:  []netip.Addr{peer},
			known:  NodeServers{Successor: []netip.Addr{peer}, PreemptedBy: now.Add(5 * time.Second)},
			want:   map[netip.Addr]uint32{own: 0, peer: 5},
			next:   now.Add(5 * time.Second),
		},
		{
			name:   "its persistent clients stay where they are",
			config: persistent,
			role:   masterFor(time.Hour),
			peers:  []netip.Addr{peer},
			known:  NodeServers{Successor: []netip.Addr{peer}, PreemptedBy: now.Add(5 * time.Second)},
			want:   map[netip.Addr]uint32{own: 5, peer: 5},
			next:   now.Add(5 * time.Second),
		},
		{
			name:   "one of two masters",
			config: pool(own, peer, third),
			role:   masterFor(time.Hour),
			peers:  []netip.Addr{peer, third},
			known:  NodeServers{Masters: []netip.Addr{peer}},
			want:   map[netip.Addr]uint32{own: 5, peer: 0, third: 5},
		},
		{
			name:   "after the exchange",
			config: pool(own, peer, third),
			role:   masterFor(5 * time.Second),
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{own: 5, peer: 5, third: 5},
			next:   time.Time{},
		},
		{
			name:   "where both have the entries always",
			config: withLoadAlways(pool(own, peer)),
			role:   masterFor(time.Hour),
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{own: 5, peer: 0},
			next:   time.Time{},
		},
		{
			name:   "one that leaves",
			config: pool(own, peer),
			role:   Role{State: vrrp.Leaving, Decided: true},
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{own: 5, peer: 0},
			next:   now.Add(time.Second),
		},
		{
			name:   "one that yields",
			config: pool(own, peer),
			role:   Role{State: vrrp.Backup, Release: Release{Pending: true}, Decided: true},
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{own: 5, peer: 0},
			next:   now.Add(time.Second),
		},
		{
			name:   "the peer is the only real server",
			config: pool(peer),
			role:   masterFor(0),
			peers:  []netip.Addr{peer},
			want:   map[netip.Addr]uint32{peer: 5},
			next:   now.Add(5 * time.Second),
		},
		{
			name:   "no other node",
			config: pool(own, peer),
			role:   masterFor(0),
			want:   map[netip.Addr]uint32{own: 5, peer: 5},
			next:   time.Time{},
		},
	}
	for _, tt := range tests {
		t.Run(tt.name, func(t *testing.T) {
			got := Compute(Inputs{
				Config:      tt.config,
				Roles:       edgeRole(tt.role),
				Now:         now,
				Directors:   tt.peers,
				NodeServers: map[string]NodeServers{"edge": tt.known},
			})
			if len(got.Table) != 1 || len(got.Table[0].Dests) != len(tt.want) {
				t.Fatalf("table %+v, want a service with %d destinations", got.Table, len(tt.want))
			}
			for _, d := range got.Table[0].Dests {
				if want := tt.want[d.Key.Address]; d.Weight != want {
					t.Errorf("weight of %s = %d, want %d", d.Key.Address, d.Weight, want)
				}
			}
			if !got.Next.Equal(tt.next) {
				t.Errorf("next = %v, want %v", got.Next, tt.next)
			}
		})
	}
}
