package reload

import (
	"context"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// stations maps addresses to the MAC addresses that answer for them. This host has 192.0.2.1.
type stations map[string]string

func (stations) Links(context.Context) ([]netif.Link, error) {
	return []netif.Link{{Name: "eth0"}, {Name: "eth1"}, {Name: "dummy0", Type: "dummy"}}, nil
}

func (stations) Addresses(context.Context) ([]netif.PresentAddress, error) {
	own := netif.Address{Interface: "eth0", Prefix: netip.MustParsePrefix("192.0.2.1/24")}
	return []netif.PresentAddress{{Address: own}}, nil
}

func (s stations) Claimants(
	_ context.Context, _ string, asked []netip.Addr, _ time.Duration,
) (map[netip.Addr]string, error) {
	answers := make(map[netip.Addr]string)
	for _, a := range asked {
		if mac, answered := s[a.String()]; answered {
			answers[a] = mac
		}
	}
	return answers, nil
}

// stationsOn is a network whose stations only answer on one interface.
type stationsOn struct {
	stations
	ifname string
}

func (s stationsOn) Claimants(
	ctx context.Context, ifname string, asked []netip.Addr, timeout time.Duration,
) (map[netip.Addr]string, error) {
	if ifname != s.ifname {
		return nil, nil
	}
	return s.stations.Claimants(ctx, ifname, asked, timeout)
}

func TestAddressInAlsoIsLookedForWhereItsClientsAre(t *testing.T) {
	for dev, clientsOn := range map[string]string{"": "eth0", "eth1": "eth1", "dummy0": "eth0"} {
		next := configtest.Pair("lvs1")
		next.VRRP[0].Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix("192.0.2.10/32"), Interface: dev}}
		network := stationsOn{stations{"192.0.2.10": "02:00:00:00:00:0a"}, clientsOn}
		if taken := FindTaken(t.Context(), network, configtest.Pair("lvs1"), next); len(taken) != 1 {
			t.Errorf("with dev %q, found %v, want the host on %s", dev, taken, clientsOn)
		}
	}
}

func TestAddressOfAnotherHostIsNotAdded(t *testing.T) {
	const added, mac = "192.0.2.10", "02:00:00:00:00:0a"
	running := configtest.Pair("lvs1")
	next := configtest.Pair("lvs1")
	next.VRRP[0].Addresses = append(next.VRRP[0].Addresses, netip.MustParsePrefix(added+"/24"))
	tests := map[string]struct {
		network        stations
		other          string // the digest of the other node; empty if it sends no messages
		errs, warnings int
	}{
		"a free address":           {network: stations{"192.0.2.100": mac}, other: running.Digest()},
		"another host":             {network: stations{added: mac}, other: running.Digest(), errs: 1},
		"the other node was first": {network: stations{added: mac}, other: next.Digest()},
		"perhaps keepalived":       {network: stations{added: mac}, warnings: 1},
		"a cloud":                  {network: stations{added: mac, "192.0.2.1": mac}, other: running.Digest()},
	}
	for name, test := range tests {
		p := eligibility.Inputs{Now: time.Now(), Config: running}
		if test.other != "" {
			p.Peers = []peermsg.Peer{{Node: "lvs2", ConfigDigest: test.other, Last: p.Now}}
		}
		taken := FindTaken(t.Context(), test.network, running, next)
		candidate := Candidate{Config: next, Inputs: p, Taken: taken}
		errs, warnings := judgeTaken(t.Context(), hearing(), candidate)
		if len(errs) != test.errs || len(warnings) != test.warnings {
			t.Errorf("%s: errors %v and warnings %q, want %d and %d", name, errs, warnings, test.errs, test.warnings)
		}
	}
}
