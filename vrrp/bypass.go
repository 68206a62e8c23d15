package vrrp

import (
	"errors"
	"time"
)

// maxBypass is for how long a master sends its multicast adverts past the firewall of this host. A reload of firewalld
// drops them for up to 0.7 s, in which a backup would become a second master. A firewall that stays closed may also
// stop the replies to clients, so the backup then has to take over.
const maxBypass = time.Second

// bypassCredit is for how much longer the adverts of a master may bypass the firewall. It begins at zero: a node behind
// a closed firewall would otherwise displace a working master, and then fall silent.
type bypassCredit struct {
	left    time.Duration
	openFor time.Duration // since the last refusal, up to maxBypass
}

// earn records an advert that has passed the firewall. A single one renews nothing, or a firewall that drops most
// packets would never be reported.
func (c *bypassCredit) earn(interval time.Duration) {
	c.openFor = min(c.openFor+interval, maxBypass)
	if c.openFor == maxBypass {
		c.left = maxBypass
	}
}

// spend records a refused advert, and reports whether it may bypass the firewall.
func (c *bypassCredit) spend(interval time.Duration) bool {
	allowed := c.left > 0
	*c = bypassCredit{left: max(0, c.left-interval)}
	return allowed
}

// sendMulticast is like Port.Send, for one message of each sender. The senders have the same source.
func (l *loop) sendMulticast(lnk *link, senders []*router, messages [][]byte) (int, error) {
	n, err := lnk.port.Send(senders[0].source, messages)
	for _, r := range senders[:n] {
		if r.state().Holds() {
			r.bypass.earn(r.cfg.Interval)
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
	if r.cfg.ObeyFirewall || !r.bypass.spend(r.cfg.Interval) {
		return false
	}
	l.log.Debug("sending an advert past the firewall of this host", "router", r.cfg.Name, "interface", r.link.name)
	n, _ := r.link.port.SendTo(r.source, []Outgoing{{Via: r.link.name, Message: message}}) // the refusal is reported
	return n == 1
}
