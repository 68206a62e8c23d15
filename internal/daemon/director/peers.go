package director

import (
	"cmp"
	"crypto/rand"
	"maps"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/status"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/util/retry"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// While the state does not change, only the first datagram of the message is sent each second, because a
	// thousand routers fill many datagrams. The whole message is repeated after repeatAfter, for directors
	// that have lost a datagram, and then after twice as long each time, up to maxRepeat.
	repeatAfter = 5 * peer.Every / 2
	maxRepeat   = 8 * repeatAfter
	// maxReplies is how many immediate replies to other directors are sent in each second. Without a limit,
	// forged messages could keep this director busy.
	maxReplies = 4
	// maxMasters is how many source addresses of adverts are remembered.
	maxMasters = 8
	// silentBound is how long a silent director still affects the IPVS table, unless it has sent adverts or is a
	// configured peer. The bound limits the effect of a forged message. A director that has crashed restarts sooner than
	// that.
	silentBound = 30 * time.Second
	// ledTime is how long a former master keeps reporting the duration of its mastership to the other directors.
	ledTime = 10 * time.Second
)

// peers owns what this director knows of the other directors, and what it has sent to them.
type peers struct {
	run     string // identifies this process
	seq     uint64
	problem retry.LastError // the last error of peer.Encode

	sent      peer.Message
	sentAt    time.Time     // zero if another director lacks the message
	valid     time.Duration // how long after sentAt the whole message is repeated
	datagrams [][]byte      // the encoded form of the field sent

	received chan peer.Datagram
	signer   *peer.Signer
	book     *peer.Book   // holds the messages that count
	unproven *peer.Book   // holds the messages that do not count; see verifyDatagram
	masters  []netip.Addr // the source addresses of adverts, the latest last
	changed  bool         // the book has changed since the last exchange
	// directors is the last result of otherDirectors.
	directors []netip.Addr
	// replies is the number of immediate replies since repliesFrom.
	replies     int
	repliesFrom time.Time
	wants       time.Time // when this node began to request the peers' events; zero if it does not want them
}

func newPeers() *peers {
	run := rand.Text()
	return &peers{run: run, signer: peer.NewSigner(run), book: peer.NewBook(run), unproven: peer.NewBook(run), received: make(chan peer.Datagram, 64)}
}

// receive queues a datagram for the loop. If the queue is full, the datagram is lost, as on any network.
func (p *peers) receive(d peer.Datagram) { syncx.Offer(p.received, d) }

// sendToPeers sends the state of this director to the others, or only the first datagram if the state has not changed.
func (d *Director) sendToPeers(now time.Time) {
	if d.Peers == nil {
		return
	}
	p := d.peers
	valid := repeatAfter
	if !p.sentAt.IsZero() {
		if m := d.message(p.sentAt); m.Equal(&p.sent) {
			if now.Sub(p.sentAt) < p.valid {
				d.sendDatagrams(now, p.datagrams[:1])
				return
			}
			valid = min(2*p.valid, maxRepeat)
		}
	}
	p.seq++
	m := d.message(now)
	datagrams, err := peer.Encode(m)
	if err != nil {
		if p.problem.Record(err) {
			d.Log.Error("cannot encode the message to the other directors", "error", err)
		}
		return
	}
	p.sent, p.sentAt, p.valid, p.datagrams = m, now, valid, datagrams
	d.sendDatagrams(now, datagrams)
}

// handleDatagram handles a datagram of another director. If that director has just started, was silent or has changed its
// addresses, this director replies and updates the IPVS table at once. Otherwise, during a handover, two directors that
// do not know each other might forward the same request back and forth. This director also replies if the sender's keys
// have changed, because each director waits for the other during a key change.
func (d *Director) handleDatagram(now time.Time, datagram peer.Datagram) {
	before := d.peers.book.Peers(now)
	if !d.peers.book.Hear(now, datagram) {
		return
	}
	d.compareMasterships(now, before)
	d.welcome(now, before)
	d.hearMoves(now)
	same := func(a, b peer.Peer) bool {
		return a.Run == b.Run && a.From == b.From && a.Silent(now) == b.Silent(now) && slices.Equal(a.Serves, b.Serves) &&
			a.Signs == b.Signs && slices.Equal(a.Keys, b.Keys)
	}
	if !slices.EqualFunc(before, d.peers.book.Peers(now), same) {
		d.peers.changed = true
		d.reply(now)
	}
}

// reply calls exchange at once, up to maxReplies times a second. Otherwise the next tick calls it.
func (d *Director) reply(now time.Time) {
	p := d.peers
	if now.Sub(p.repliesFrom) >= peer.Every {
		p.repliesFrom, p.replies = now, 0
	}
	if p.replies < maxReplies {
		p.replies++
		d.exchange(now)
	}
}

// exchange sends the state of this director to its peers, and updates the host if their state has changed.
func (d *Director) exchange(now time.Time) {
	changed := d.peers.changed
	if changed {
		d.peers.changed, d.peers.sentAt = false, time.Time{} // a director that has just started needs the whole message
		syncx.Wake(d.sharing.wake)
	}
	if !d.stopping && d.renewAdvertKeys(now) {
		d.configureSpeaker(nil)
	}
	d.sendToPeers(now)
	if directors := d.otherDirectors(now); changed || !slices.Equal(directors, d.peers.directors) {
		d.peers.directors = directors
		d.update()
	}
}

// serves returns the addresses of this host that the configuration lists as real servers, according to
// the applier's last reading of the kernel.
func (d *Director) serves() (all []netip.Addr) {
	for _, a := range d.applier.Outcome().Addresses.Present {
		if address := a.Prefix.Addr(); d.index().reals[address] && !slices.Contains(all, address) {
			all = append(all, address)
		}
	}
	slices.SortFunc(all, netip.Addr.Compare)
	return all[:min(len(all), peer.MaxServes)]
}

// message returns the state of this director for the others.
func (d *Director) message(now time.Time) peer.Message {
	m := peer.Message{
		Node: d.config.Node, Run: d.peers.run, Seq: d.peers.seq, Release: d.Release, Config: d.config.Digest(),
		Targets: len(d.probes.Users) - len(d.probes.Reached), Serves: d.serves(), Connections: d.counting.message(now),
	}
	if k := &d.advertKeys; len(k.used) > 0 {
		m.Keys, m.Signs = proofs(k.file[:min(len(k.file), peer.MaxKeys)], m.Node), proofs(k.used[:1], m.Node)[0]
	}
	drops := d.firewall.drops()
	m.DropsReceived, m.DropsSent = drops.In, drops.Out
	if d.maintenance != nil {
		m.Maintenance, m.Reason = true, safetext.Line(d.maintenance.Reason, peer.MaxReason)
	}
	unserved := desired.Unserved(d.config, d.desired.Pools, d.roles.of)
	m.Unserved = unserved[:min(len(unserved), peer.MaxUnserved)]
	if slices.ContainsFunc(d.peers.book.Peers(now), func(p peer.Peer) bool { return p.Config != m.Config && !p.Silent(now) }) {
		if all := d.config.VIPs(); len(all) <= peer.MaxAddresses {
			m.Addresses = all
		}
	}
	x, lacking, moves, applied := d.index(), d.lacking(), d.movedNow(), d.applier.Outcome()
	m.Routers = make([]peer.Router, 0, len(x.routers))
	for _, v := range x.routers {
		role, effective, block := d.roles.of[v.Name], d.tracking.priorities[v.Name], config.Block(v.Name)
		lack := lacking[block]
		r := peer.Router{
			Name: v.Name, State: role.State.String(), Priority: cmp.Or(effective.Priority, v.Priority), For: now.Sub(role.Since).Milliseconds(),
			Why:   safetext.Line(desired.Hindrance(d.config, v.Name, d.roles.of, effective), peer.MaxReason),
			Lacks: cmp.Or(lack.What, safetext.Line(effective.Unserved, peer.MaxReason)), Without: lack.Address, Units: d.units[block].state(),
		}
		if now.Sub(role.Since) < ledTime {
			r.Led = role.Led.Milliseconds()
		}
		if role.State == vrrp.Master {
			r.For = now.Sub(role.MasterSince).Milliseconds()
		}
		if r.Lacks == "" && d.knowsHost(&applied) {
			r.Lacks = peer.Nothing
		}
		if move, any := moves[block]; any {
			r.Move = move.Message(now)
		}
		m.Routers = append(m.Routers, r)
	}
	m.Orders = d.orders.overrides.PeerOrders()
	d.addEvents(&m, now)
	for address, c := range d.roles.claims {
		m.Heard = append(m.Heard, peer.Heard{Address: address, MAC: c.MAC, Ago: now.Sub(c.At).Milliseconds()})
	}
	slices.SortFunc(m.Heard, func(a, b peer.Heard) int { return a.Address.Compare(b.Address) })
	for _, id := range slices.Sorted(maps.Keys(d.probes.Users)) {
		if v := d.health.verdicts[id]; v.Status != healthcheck.Up && !d.probes.Reached[id] {
			m.NotUp = append(m.NotUp, peer.NotUp{ID: id, Status: statusText(v.Status), Reason: string(v.Reason)})
		}
	}
	return m
}

// statusText returns a health status as text. A target without a verdict is unknown.
func statusText(s healthcheck.Status) string { return string(cmp.Or(s, healthcheck.Unknown)) }

// peerPaths returns the paths to the other directors. These are the paths that the adverts take, without duplicates. IPv6
// is used only on interfaces without a path over IPv4.
func peerPaths(c *config.Config) []peer.Path {
	var paths []peer.Path
	for _, six := range []bool{false, true} {
		for _, v := range c.Routers() {
			p := peer.Path{Interface: v.Interface, IPv6: six, Peers: v.Peers}
			served := func(q peer.Path) bool { return six && !q.IPv6 && q.Interface == p.Interface }
			if v.Six() == six && !slices.ContainsFunc(paths, p.Equal) && !slices.ContainsFunc(paths, served) {
				paths = append(paths, p)
			}
		}
	}
	return paths
}

// recordMaster records the source address of an advert.
func (p *peers) recordMaster(from netip.Addr) {
	if from = from.WithZone(""); !from.IsValid() || slices.Contains(p.masters, from) {
		return
	}
	p.masters = append(slices.Clone(p.masters[max(0, len(p.masters)+1-maxMasters):]), from) // a status request may still read the previous slice
}

// recordMasters records the source addresses of the last adverts of all routers.
func (p *peers) recordMasters(routers []vrrp.RouterStatus) {
	for _, r := range routers {
		if r.Heard != nil {
			p.recordMaster(r.Heard.From)
		}
	}
}

// trusted returns the last messages of the directors that may influence this node.
func (d *Director) trusted(now time.Time) []peer.Peer {
	return status.Trusted(d.config, d.peers.masters, d.peers.book.Peers(now))
}

// alive returns the trusted directors that are not silent.
func (d *Director) alive(now time.Time) []peer.Peer {
	return slices.DeleteFunc(d.trusted(now), func(p peer.Peer) bool { return p.Silent(now) })
}

// otherDirectors returns the addresses of the other directors, including the addresses at which they are real servers.
// These addresses get no new connections while their director might have the IPVS services too.
func (d *Director) otherDirectors(now time.Time) []netip.Addr {
	var all []netip.Addr
	for _, other := range d.trusted(now) {
		if now.Sub(other.Last) < silentBound || status.Proven(d.config, d.peers.masters, other.From) {
			all = append(append(all, other.From.Unmap()), other.Serves...)
		}
	}
	return all
}
