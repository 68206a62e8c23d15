package linger

import (
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/vrrp"
)

func TestRelayNeedsTheMACAddressOfOneStation(t *testing.T) {
	tests := map[string]string{
		"an interface without an address": "",
		"the address of a tunnel":         "c0:00:02:01",
		"a multicast address":             "01:00:5e:00:00:12",
	}
	for name, mac := range tests {
		p := newPair(t, longest, longest)
		p.old.in.MACs["eth0"] = mac
		p.exchange()
		p.move()
		p.successor.want("with " + name)
	}
}

func TestOnlyTheNewestProcessOfANodeCounts(t *testing.T) {
	p := newPair(t, longest, longest)
	withoutLinger := peermsg.Peer{Node: "lvs1", Last: p.now.Add(time.Second)}
	p.passUnheard(time.Second)
	p.successor.view.Peers = append(p.successor.view.Peers, withoutLinger)
	p.successor.become(desired.Role{State: vrrp.Master, Reason: vrrp.ReasonMasterResigned})
	p.successor.want("at the takeover")
}

func TestMasterDoesNotRelayToItself(t *testing.T) {
	p := newPair(t, longest, longest)
	p.pass(time.Second)
	p.old.hear(p.old)
	p.old.want("after a message with its own name")
}
