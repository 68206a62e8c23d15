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
func hearing(adverts ...facts.Advert) HearAdverts {
	return func(_ context.Context, _ string, _ vrrp.Family, sink func(facts.Advert)) error {
		for _, a := range adverts {
			sink(a)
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
	mail.Version = 3
	mail.Addresses = []netip.Prefix{netip.MustParsePrefix(first + "/24"), netip.MustParsePrefix(second + "/24")}
	mail.Also = []config.ExtraAddress{{Prefix: netip.MustParsePrefix(extra + "/24")}}
	next.VRRP = append(next.VRRP, mail)
	advert := func(version, id uint8, address string) facts.Advert {
		return facts.Advert{Version: version, VRID: id, Addresses: []netip.Addr{netip.MustParseAddr(address)}}
	}
	tests := map[string]struct {
		network stations
		advert  facts.Advert
		refused string
	}{
		"its master":                {stations{first: "a"}, advert(3, 52, first), ""},
		"with an extra address":     {stations{first: "a", extra: "a"}, advert(3, 52, first), ""},
		"another ID":                {stations{first: "a"}, advert(3, 53, first), first},
		"another version":           {stations{first: "a"}, advert(2, 52, first), first},
		"another pair with that ID": {stations{first: "a"}, advert(3, 52, "192.0.2.200"), first},
		"the master's own address":  {stations{first: "a", second: "a"}, advert(3, 52, first), second},
		"a stranger's extra one":    {stations{first: "a", extra: "b"}, advert(3, 52, first), extra},
	}
	for name, test := range tests {
		p := eligibility.Inputs{Now: time.Now(), Config: running}
		p.Peers = []peermsg.Peer{{Message: peermsg.Message{Node: "lvs2", Config: running.Digest()}, Last: p.Now}}
		taken := FindTaken(t.Context(), test.network, running, next)
		errs, _ := judgeTaken(t.Context(), hearing(test.advert), taken, p, next)
		accepted := test.refused == "" && len(errs) == 0
		refused := len(errs) == 1 && strings.Contains(errs[0].Message, "has "+test.refused+",")
		if !accepted && !refused {
			t.Errorf("%s: the errors are %v, want one only for %q", name, errs, test.refused)
		}
	}
}
