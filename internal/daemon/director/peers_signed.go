package director

import (
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

// The keys of the adverts also sign the messages between directors. With hmac = "enforce", a message counts only if it
// proves that a director with the key has just sent it. Messages without this proof are kept in a separate book, so that
// they cannot displace the messages that count. They serve only to show which director has which key.

// messageKey derives the key that signs messages from an advert key.
func messageKey(k vrrp.HMACKey) []byte { return derive(k, "messages") }

// sendDatagrams sends datagrams to the other directors, signed if there is a key.
func (d *Director) sendDatagrams(now time.Time, datagrams [][]byte) {
	if keys := d.advertKeys.used; len(keys) > 0 {
		datagrams = d.peers.signer.Sign(now, messageKey(keys[0]), datagrams)
	}
	d.Peers.Send(d.index().paths, datagrams)
}

// verifyDatagram passes a beacon to hearBeacon. It passes any other datagram to handleDatagram if that datagram counts.
func (d *Director) verifyDatagram(now time.Time, datagram peer.Datagram) {
	if beacon, ok := peer.ParseBeacon(datagram.Payload); ok {
		d.hearBeacon(now, beacon, location{datagram.Interface, datagram.From})
		return
	}
	unsigned, proof, answer := d.peers.signer.Verify(now, slicesx.Map(d.advertKeys.used, messageKey), datagram.Payload)
	datagram.Payload = unsigned
	sent := d.peers.seq
	switch {
	case proof == peer.Live || !d.index().enforces:
		d.handleDatagram(now, datagram)
	case proof == peer.Unproven:
		// During the replacement of a key, the sender may accept only the new one.
		if d.peers.unproven.Hear(now, datagram) && !d.stopping && d.renewAdvertKeys(now) {
			d.configureSpeaker(nil)
			answer = true
		}
	}
	if answer && d.peers.seq == sent {
		d.peers.changed = true
		d.reply(now)
	}
}

// ignored returns the senders that claim to belong to this cluster, and whose messages do not count.
func (d *Director) ignored(now time.Time) []peer.Peer {
	counted := d.peers.book.Peers(now)
	return slices.DeleteFunc(d.peers.unproven.Peers(now), func(p peer.Peer) bool {
		return heardIn(counted, p, now) || p.Silent(now) || !status.Concerns(d.config, d.peers.masters, p)
	})
}

// ignoredProblems returns a problem for each address whose messages do not count.
func (d *Director) ignoredProblems(now time.Time) []string {
	return slices.Compact(slicesx.Map(d.ignored(now), func(p peer.Peer) string {
		from := status.AddressText(p.From)
		if slices.Contains(proofs(d.advertKeys.used, p.Node), p.Signs) {
			return fmt.Sprintf("%s at %s does not receive the messages of this node, so its own may be recordings and are ignored (remedy: open UDP port %d there; haldir check --director shows how)",
				p.Node, from, peer.Port)
		}
		return fmt.Sprintf("messages from %s in the name of %s are ignored, because they are not signed with the pair key (remedy: if that is a director, check its pair.key and hmac)", from, p.Node)
	}))
}
