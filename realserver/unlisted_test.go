package realserver

import (
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

func TestUnlistedHostIsSetUpLikeAMemberOfTheOnlyPool(t *testing.T) {
	here := host("eth1", "10.0.0.13", "eth0", "192.0.2.13", "lo", "192.0.2.100")
	for _, forward := range []string{"dr", "tun", "nat"} {
		pool := func(servers ...string) Cluster {
			return cluster(service("http", forward, "192.0.2.100:80", servers...),
				service("https", forward, "192.0.2.100:443", servers...))
		}
		want, err := Desired(pool("192.0.2.11", "192.0.2.13"), here)
		if err != nil {
			t.Fatal(err)
		}
		want.Unlisted = true
		got, err := Desired(pool("192.0.2.11"), here)
		if d := cmp.Diff(want, got, equateNetip); err != nil || d != "" {
			t.Errorf("%s: error %v, state (-want +got):\n%s", forward, err, d)
		}
	}
}

func TestHostGetsNoVIPThatItMayBeAClientOf(t *testing.T) {
	web := service("web", "dr", "192.0.2.100:80", "192.0.2.11")
	db := service("db", "dr", "192.0.2.101:5432", "192.0.2.21")
	state, err := Desired(cluster(web, db), host("eth0", "192.0.2.11"))
	if got := state.Services(); err != nil || !slices.Equal(got, []string{"web"}) {
		t.Errorf("a web server is set up for %v (%v), want only web", got, err)
	}
	node := cluster(web)
	node.Directs = true
	for name, c := range map[string]Cluster{"two pools": cluster(web, db), "a node": node} {
		if _, err := Desired(c, host("eth0", "192.0.2.13")); !errors.Is(err, ErrNoService) {
			t.Errorf("%s: error = %v, want %v", name, err, ErrNoService)
		}
	}
}

func TestRemovedServerKeepsTheVIPUntilItsSessionsFinish(t *testing.T) {
	session := netif.Connection{Local: netip.MustParseAddrPort("192.0.2.100:80")}
	unrelated := netif.Connection{Local: netip.MustParseAddrPort("192.0.2.100:22")}
	runKeeper(t, noPreparation, func(k *keeperBench) {
		k.open = []netif.Connection{session, unrelated}
		k.config = cluster(service("web", "dr", "192.0.2.100:80", "192.0.2.12"),
			service("api", "dr", "192.0.2.101:80", "192.0.2.11"))
		k.stamp = "2"
		k.advance(time.Minute)
		k.expectVIPs("while it has a session", "192.0.2.100", "192.0.2.101")
		k.open = []netif.Connection{unrelated}
		k.advance(fullInterval + time.Second)
		k.expectVIPs("after the session", "192.0.2.101")
	})
}
