package doctor

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// The ways to list a second VIP, which is on eth1.
const (
	inAlso      = `"192.0.2.100/24"]` + "\n" + `also = ["198.51.100.100/24 dev eth1"]`
	inAddresses = `"192.0.2.100/24", "198.51.100.100/24 dev eth1"]`
)

// twoNetworks returns a function that turns a director into a proxy with a VIP on each of eth0 and eth1. Only the
// packets between the nodes and those that the rules accept can enter.
func twoNetworks(vips, rules string, sockets ...string) func(*ward) {
	return func(w *ward) {
		w.addCable("eth1", "198.51.100.2/24")
		if w.status.Routers[0].State == vrrpstate.Master {
			w.addAddress("eth1", "198.51.100.100/24")
			w.removeAddress("eth0", "2001:db8::100/64")
		}
		proxy(rules, sockets...)(w)
		w.cfg = loadConfig(w.t, "d1", strings.Replace(trackerText, `"192.0.2.100/24", "2001:db8::100/64"]`, vips, 1))
	}
}

const (
	letEth0 = "iifname eth0 accept\n"
	letEth1 = "iifname eth1 accept\n"
)

var gapFaults = []fault{
	{
		name:     "a port that's only open on an address in also",
		host:     director,
		mode:     "dr",
		make:     twoNetworks(inAlso, letEth1, "0.0.0.0:80"),
		want:     []string{"vip-port-closed"},
		title:    "port 80/tcp is closed on one VIP: the firewall drops requests for 192.0.2.100:80",
		evidence: "policy",
	},
}

func TestDoctorFindsAPortThatIsClosedOnOneVIP(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, gapFaults)
}

func TestAnotherAddressDoesNotHideAClosedPort(t *testing.T) {
	testenv.HostOnly(t)
	const web, exporter = "0.0.0.0:80", "0.0.0.0:9100"
	tests := map[string]struct {
		make  func(*ward)
		want  ClientPortState
		warns bool
	}{
		"open on both":           {twoNetworks(inAlso, letWeb, web), Open, false},
		"closed on both":         {twoNetworks(inAlso, letNoClient, web), Closed, false},
		"open only in also":      {twoNetworks(inAlso, letEth1, web), Doubtful, true},
		"closed only in also":    {twoNetworks(inAlso, letEth0, web), Open, false},
		"closed on the first":    {twoNetworks(inAddresses, letEth1, web), Doubtful, true},
		"closed on the second":   {twoNetworks(inAddresses, letEth0, web), Doubtful, true},
		"bound to the open VIP":  {twoNetworks(inAddresses, letEth0, "127.0.0.1:80", "192.0.2.100:80"), Open, false},
		"an exporter in also":    {twoNetworks(inAlso, "iifname eth1 tcp dport 9100 accept\n", web, exporter), Closed, false},
		"everything in also":     {twoNetworks(inAlso, letEth1, web, exporter), Doubtful, true},
		"everything on a second": {twoNetworks(inAddresses, letEth1, web, exporter), Doubtful, true},
		"a port for monitoring": {
			twoNetworks(inAlso, letEth1+"tcp dport 443 accept\n", web, "0.0.0.0:443"), Doubtful, false,
		},
		"unknown on the VIP": {
			twoNetworks(inAlso, letEth1+"ip saddr 203.0.113.0/24 accept\n", web), Doubtful, false,
		},
	}
	for name, c := range tests {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			w := master(t, "dr")
			c.make(w)
			found := w.inspect()
			if len(found.ClientPorts) != 1 || found.ClientPorts[0].State != c.want {
				t.Errorf("got %+v, want state %d", found.ClientPorts, c.want)
			}
			if (len(found.Gaps) > 0) != c.warns {
				t.Errorf("got the gaps %+v, want one: %v", found.Gaps, c.warns)
			}
		})
	}
}

func TestClientsOnAnAddressInAlsoExcuseAMonitoringPort(t *testing.T) {
	testenv.HostOnly(t)
	for _, monitoring := range []string{"127.0.0.1:8404", "0.0.0.0:8404"} {
		w := master(t, "dr")
		twoNetworks(inAlso, "iifname eth1 tcp dport 3128 accept\n", monitoring, "0.0.0.0:3128")(w)
		w.cfg.VRRP[0].Track[0].Check.Port = 8404
		if got := w.inspect().ClientPorts; len(got) != 1 || got[0].State != Doubtful {
			t.Errorf("with a socket on %s, got %+v, want a doubt and no outage", monitoring, got)
		}
	}
}
