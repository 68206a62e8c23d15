package realserver

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
)

func TestMissingAddresses(t *testing.T) {
	here := host("eth1", "10.0.0.13", "eth0", "192.0.2.13", "eth0", "2001:db8::13", "lo", "192.0.2.100")
	http := service("http", "dr", "192.0.2.100:80", "192.0.2.11")
	https := service("https", "dr", "192.0.2.100:443", "192.0.2.11")
	ipv6 := service("http", "dr", "[2001:db8::100]:80", "2001:db8::11")
	node := cluster(http)
	node.Directs = true
	tests := map[string]struct {
		cluster Cluster
		want    string
	}{
		"one pool":  {cluster(http, https, ipv6), "[192.0.2.13 2001:db8::13]"},
		"two pools": {cluster(http, service("db", "dr", "192.0.2.101:5432", "192.0.2.21")), "[]"},
		"listed":    {cluster(service("http", "dr", "192.0.2.100:80", "192.0.2.13"), ipv6), "[]"},
		"a node":    {node, "[]"},
	}
	for name, test := range tests {
		if got := fmt.Sprint(test.cluster.Missing(here)); got != test.want {
			t.Errorf("%s: got %s, want %s", name, got, test.want)
		}
	}
}

func TestRemovedServerKeepsTheVIPUntilItsSessionsFinish(t *testing.T) {
	session := netif.Connection{Local: netip.MustParseAddrPort("192.0.2.100:80")}
	unrelated := netif.Connection{Local: netip.MustParseAddrPort("192.0.2.100:22")}
	local := netif.Connection{Local: session.Local, Remote: netip.MustParseAddrPort("192.0.2.11:40000")}
	runKeeper(t, noPreparation, func(k *keeperBench) {
		k.open = []netif.Connection{session, unrelated}
		k.config = cluster(service("web", "dr", "192.0.2.100:80", "192.0.2.12"),
			service("api", "dr", "192.0.2.101:80", "192.0.2.11"))
		k.stamp = "2"
		k.advance(time.Minute)
		k.expectVIPs("while it has a session", "192.0.2.100", "192.0.2.101")
		k.open = []netif.Connection{unrelated, local}
		k.advance(fullInterval + time.Second)
		k.expectVIPs("after the session", "192.0.2.101")
	})
}
