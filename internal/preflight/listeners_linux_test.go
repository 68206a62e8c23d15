package preflight

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestNonlocalBindIsReadFromTheKernel(t *testing.T) {
	vips := map[string]netip.Addr{"ipv4": netip.MustParseAddr("192.0.2.100"), "ipv6": netip.MustParseAddr("2001:db8::100")}
	for enabled := range vips {
		var host localServers
		var err error
		testenv.NewNetns(t).Do(t, func() {
			if err = netif.WriteSysctl("net/"+enabled+"/ip_nonlocal_bind", "1"); err == nil {
				host, err = readLocalServers()
			}
		})
		testenv.Must(t, err)
		for family, vip := range vips {
			if got, want := host.bindsOnlyLocal(vip), family != enabled; got != want {
				t.Errorf("with the setting on for %s, bindsOnlyLocal(%s) = %v", enabled, vip, got)
			}
		}
	}
}

func TestAdvisedListenerDoesNotCollide(t *testing.T) {
	const vip, loopback, vip6 = "192.0.2.100", "127.0.0.1", "2001:db8::100"
	tests := []struct {
		servers []string // the first is the one that needs the advice
		at      string
		want    string
	}{
		{[]string{"haproxy 192.0.2.100:80", "haproxy 192.0.2.101:80", "api 192.0.2.1:81"}, loopback, "use bind *:80"},
		{[]string{"haproxy 192.0.2.100:80", "api 192.0.2.1:80"}, loopback, "add a listener on 127.0.0.1:80 ("},
		{[]string{" 192.0.2.100:80", " 192.0.2.1:80"}, loopback, "add a listener on 127.0.0.1:80 ("},
		{[]string{"haproxy 192.0.2.2:80", "api 192.0.2.1:80"}, vip6, "add a listener on [2001:db8::100]:80 and set net.ipv6."},
		{[]string{"haproxy 192.0.2.2:80", "api 192.0.2.1:80", "web 192.0.2.100:80"}, vip, "give it another port"},
	}
	for _, test := range tests {
		servers := parseServers(test.servers...)
		if got := HowToListen(servers[0], netip.MustParseAddr(test.at), servers); !strings.HasPrefix(got, test.want) {
			t.Errorf("%q: got %q, want %q", test.servers, got, test.want)
		}
	}
}

func TestRefusedTrackerIsAboutTheProxyAndNotItsRealServer(t *testing.T) {
	tracker := config.Tracker{Kind: config.TrackCheck, Address: loopback, Check: &config.Check{Port: 5000}}
	servers := parseServers("api 192.0.2.1:5000", "haproxy 192.0.2.100:5000")
	for _, localOnly := range []bool{false, true} {
		clue, remedy := findServer(tracker, localServers{tcp: servers, localOnly4: localOnly})
		setsNonlocal := strings.Contains(remedy, "ip_nonlocal_bind")
		if !strings.Contains(clue, "haproxy") || strings.Contains(remedy, "*:5000") || setsNonlocal != localOnly {
			t.Errorf("with localOnly = %v, got %q and %q", localOnly, clue, remedy)
		}
	}
}

func TestStatusAdvisesNoBindThatCollides(t *testing.T) {
	tracker := config.Tracker{Kind: config.TrackCheck, Address: loopback, Check: &config.Check{Port: 5000}}
	got := Misdirected(tracker, parseServers("haproxy 192.0.2.100:5000", "api 192.0.2.1:5000"))
	if strings.Contains(got, "*:5000") || !strings.Contains(got, "add a listener on 127.0.0.1:5000") {
		t.Errorf("got %q", got)
	}
}
