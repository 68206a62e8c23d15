package vrrp

import (
	"errors"
	"time"
)

// maxBypass is how long a master keeps sending its multicast adverts past this host's firewall once the firewall
// rejects them. Reloading firewalld drops them for up to 0.7 s, which is enough for a backup to become a second master.
// But a firewall that stays closed may block replies to clients too, so the backup then has to take over.
const maxBypass = time.Second

// bypassCredit tracks how much longer a master's adverts may bypass the firewall. It starts at zero, because otherwise
// a node behind a closed firewall would displace a working master and then fall silent.
type bypassCredit struct {
	left    time.Duration // the remaining bypass time
	openFor time.Duration // how long adverts have been passing since the last rejection, up to maxBypass
}

// earn records an advert that passed the firewall, and refills the credit once adverts have been passing for maxBypass.
// A single advert isn't enough, or a firewall that drops most packets would never be reported.
func (c *bypassCredit) earn(interval time.Duration) {
	c.openFor = min(c.openFor+interval, maxBypass)
	if c.openFor == maxBypass {
		c.left = maxBypass
	}
}

// spend records an advert that the firewall rejected and deducts one interval from the credit. It reports whether there
// was credit left for this advert to bypass the firewall.
func (c *bypassCredit) spend(interval time.Duration) bool {
	allowed := c.left > 0
	*c = bypassCredit{left: max(0, c.left-interval)}
	return allowed
}

// sendMulticast is like Port.Send, but retries the first advert that the firewall rejects with bypassFirewall.
// messages[i] belongs to senders[i], and all senders must have the same source address.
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

// bypassFirewall resends an advert that the firewall rejected, if r's config allows that and it has bypass credit left.
// It sets Outgoing.Via, as for a virtual MAC address, because such adverts skip the IP layer. It reports whether the
// advert was sent.
func (l *loop) bypassFirewall(r *router, message []byte) bool {
	if r.cfg.ObeyFirewall || !r.bypass.spend(r.cfg.Interval) {
		return false
	}
	l.log.Debug("sending an advert past the firewall of this host", "router", r.cfg.Name, "interface", r.link.name)
	n, _ := r.link.port.SendTo(r.source, []Outgoing{{Via: r.link.name, Message: message}}) // Send's error is reported
	return n == 1
}
