package reload

import (
	"context"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/vrrp"
)

// hearing returns a network with these adverts.
func hearing(adverts ...vrrp.Packet) HearAdverts {
	return func(_ context.Context, _ string, family vrrp.Family, sink facts.AdvertSink) (err error) {
		for _, p := range adverts {
			d := vrrp.Datagram{Source: netip.MustParseAddr("192.0.2.4"), Destination: family.Group(), TTL: 255}
			if d.Payload, err = p.Append(nil, d.Source, d.Destination); err != nil {
				return err
			}
			sink(facts.Advert{Source: d.Source, VRID: p.VRID, Addresses: p.Addresses}, d)
		}
		return nil
	}
}

func TestReloadJoinsOnlyTheRouterThatAHostAdvertises(t *testing.T) {
	const first, second, extra = "192.0.2.101", "192.0.2.102", "192.0.2.103"
	running := configtest.Pair("lvs1")
	next := configtest.Pair("lvs1")
	mail := next.VRRP[0]
	mail.Name = "mail"
	mail.RouterID = 52
	mail.Version = 2
	mail.Interval = time.Second
	mail.Addresses = []netip.Prefix{netip.MustParsePrefix(first + "/24"), netip.MustParsePrefix(second + "/24")}
	mail.Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix(extra + "/24")}}
	next.VRRP = append(next.VRRP, mail)
	master := stations{first: "a"}
	same := func(*vrrp.Packet) {}
	tests := map[string]struct {
		network stations
		advert  func(*vrrp.Packet)
		refused string
	}{
		"its master":                {master, same, ""},
		"with an extra address":     {stations{first: "a", extra: "a"}, same, ""},
		"another ID":                {master, func(p *vrrp.Packet) { p.VRID++ }, "router_id 53"},
		"another interval":          {master, func(p *vrrp.Packet) { p.Interval *= 2 }, "dropped: other interval"},
		"a password":                {master, func(p *vrrp.Packet) { p.Authentication = "abc" }, "dropped: authentication"},
		"another pair with that ID": {master, func(p *vrrp.Packet) { p.Addresses[0] = p.Addresses[0].Next() }, first},
		"the master's own address":  {stations{first: "a", second: "a"}, same, second},
		"a stranger's extra one":    {stations{first: "a", extra: "b"}, same, extra},
	}
	for name, test := range tests {
		p := eligibility.Inputs{Now: time.Now(), Config: running}
		p.Peers = []peermsg.Peer{{Node: "lvs2", ConfigDigest: running.Digest(), Last: p.Now}}
		taken := FindTaken(t.Context(), test.network, running, next)
		advert := vrrp.Packet{Version: 2, VRID: 52, Priority: 200, Interval: time.Second, Addresses: mail.VIPs()[:1]}
		test.advert(&advert)
		candidate := Candidate{Config: next, Inputs: p, Taken: taken}
		errs, _ := judgeTaken(t.Context(), hearing(advert), candidate)
		accepted := test.refused == "" && len(errs) == 0
		refused := test.refused != "" && len(errs) == 1 && strings.Contains(errs[0].Message, test.refused)
		if !accepted && !refused {
			t.Errorf("%s: the errors are %v, want one only with %q", name, errs, test.refused)
		}
	}
}
