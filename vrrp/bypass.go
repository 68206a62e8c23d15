package vrrp

import (
	"errors"
	"time"
)

// maxBypass is for how long a master sends its multicast adverts past the firewall of this host. A reload of firewalld
// drops them for up to 0.7 s, in which a backup would become a second master. A firewall that stays closed may also
// stop the replies to clients, so the backup then has to take over.
const maxBypass = time.Second

// sendMulticast is like Port.Send, for one message of each sender. The senders have the same source.
func (l *loop) sendMulticast(lnk *link, senders []*router, messages [][]byte) (int, error) {
	n, err := lnk.port.Send(senders[0].source, messages)
	for _, r := range senders[:n] {
		// Only an advert that has passed allows a bypass. Otherwise a node behind a closed firewall would displace a
		// working master, and then fall silent.
		if r.state().Holds() {
			r.bypassLeft = maxBypass
		}
	}
	refused := n < len(senders) && errors.Is(err, ErrFirewall)
	if refused && l.bypassFirewall(senders[n], messages[n]) {
		return n + 1, nil
	}
	return n, err
}

// bypassFirewall sends a refused advert in the same way as those of a virtual MAC address, if the router may still do
// that. It reports whether the advert was sent.
func (l *loop) bypassFirewall(r *router, message []byte) bool {
	if r.cfg.ObeyFirewall || r.bypassLeft <= 0 {
		return false
	}
	if r.bypassLeft == maxBypass {
		l.log.Debug("sending adverts past the firewall of this host", "router", r.cfg.Name, "interface", r.link.name)
	}
	r.bypassLeft -= r.cfg.Interval
	n, _ := r.link.port.SendTo(r.source, []Outgoing{{Via: r.link.name, Message: message}}) // the refusal is reported
	return n == 1
}
