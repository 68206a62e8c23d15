package director

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/pairsync"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// hearNamesakes delivers the messages of another pair with the same node names for a while. key may be nil.
func (p *pairOfNodes) hearNamesakes(key []byte, seconds int) {
	for range seconds {
		for name, address := range map[string]string{"lvs1": "192.0.2.11", "lvs2": "192.0.2.12"} {
			datagrams, err := peermsg.Encode(peermsg.Message{
				Node:         name,
				RunID:        address,
				Seq:          uint64(time.Now().Unix()),
				ConfigDigest: "staging",
				Routers:      []peermsg.Router{{Name: "edge", State: "backup", Priority: 100}},
				Addresses:    []netip.Addr{netip.MustParseAddr("192.0.2.200")},
			})
			testenv.Must(p, err)
			if key != nil {
				datagrams = peermsg.NewSigner(address).Sign(time.Now(), key, datagrams)
			}
			p.wire.inject(peermsg.Datagram{From: netip.MustParseAddr(address), Interface: "eth0", Payload: datagrams[0]})
		}
		settle(time.Second)
	}
}

// wantPartner fails unless lvs1 has the given verdict, and only lists the real lvs2.
func (p *pairOfNodes) wantPartner(when string, state api.PairState) {
	p.Helper()
	s, err := p.nodes["lvs1"].director.backend.Status(p.Context())
	testenv.Must(p, err)
	onlyPartner := len(s.Directors) == 1 && s.Directors[0].Address == addressOf["lvs2"]
	if s.Pair.State != state || !onlyPartner {
		p.Errorf("%s: %s, with the nodes %+v; want the state %s", when, s.Pair.Text, s.Directors, state)
	}
}

func TestPairKeyTellsThePartnerFromItsNamesake(t *testing.T) {
	for name, key := range map[string][]byte{"another key": []byte("staging"), "no key": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startKeyed(t)
				defer p.end()
				p.hearNamesakes(key, 2)
				p.wantPartner("at first", api.PairOK)
				p.kill("lvs2")
				p.hearNamesakes(key, 6)
				p.wantPartner("while lvs2 is down", api.PairNotRedundant)
				p.start("lvs2")
				p.nodes["lvs2"].sendPool(healthcheck.Up)
				p.hearNamesakes(key, 6)
				p.wantPartner("after lvs2 has restarted", api.PairOK)

				for _, node := range []string{"lvs1", "lvs2"} {
					p.lines.setKeys(addressOf[node], newKey)
					p.hearNamesakes(key, 6)
					p.wantPartner("with a new key on "+node, api.PairOK)
				}
			})
		})
	}
}

func TestPartnerWithoutTheRightKeyStaysThePartner(t *testing.T) {
	for name, keys := range map[string][]secret.Key{"a wrong key": {newKey}, "no key": nil} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				p := startKeyed(t)
				defer p.end()
				p.kill("lvs2")
				p.lines.setKeys(addressOf["lvs2"], keys...)
				p.start("lvs2")
				p.nodes["lvs2"].sendPool(healthcheck.Up)
				settle(3 * pairsync.ExchangeInterval)
				p.wantPartner("after lvs2 has restarted", api.PairOK)
				s, err := p.nodes["lvs1"].director.backend.Status(t.Context())
				testenv.Must(t, err)
				if sharing := s.Directors[0].Sharing; sharing == nil || sharing.Problem == "" {
					t.Errorf("the status doesn't say that commands can't reach lvs2: %+v", sharing)
				}
			})
		})
	}
}
