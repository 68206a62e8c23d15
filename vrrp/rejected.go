package vrrp

import (
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// rejected is the last advert of another router that was dropped.
type rejected struct {
	from   netip.Addr
	reason DropReason
	at     time.Time
	// version and addresses come from the advert. They are empty if the advert is malformed or damaged.
	version   uint8
	addresses []netip.Addr
	carp      bool // it is not VRRP, but CARP
}

// reject records a dropped advert.
func (u *rejected) reject(d *Datagram, reason DropReason, at time.Time) {
	*u = rejected{from: d.Source, reason: reason, at: at, addresses: u.addresses[:0]}
	b := d.Payload
	if len(b) < headerLen || b[0]&0xf != typeAdvert || reason == DropChecksum {
		return
	}
	u.version, u.carp = b[0]>>4, isCARP(b)
	if end, length := layout(b, FamilyOf(d.Source)); len(b) == length || len(b) == length+trailerLen {
		u.addresses = appendAddresses(u.addresses, b[headerLen:end], FamilyOf(d.Source))
	}
}

// lasts reports whether adverts were still being dropped at a time, or later. The sender might use a longer interval
// than this router: one second is usual.
func (u *rejected) lasts(at time.Time, cfg *RouterConfig) bool {
	return u.from.IsValid() && at.Sub(u.at) < 4*max(cfg.Interval, time.Second)
}

// isCARP reports whether a message belongs to CARP, which uses the same protocol number and multicast group as VRRP.
// Where VRRP has the number of addresses, CARP puts the length of the data after the header, in units of 4 octets.
// That data is a counter and an HMAC.
func isCARP(b []byte) bool {
	const rest = 7
	return b[0]>>4 == 2 && b[3] == rest && len(b) == headerLen+4*rest
}

// problem describes the dropped adverts to an operator. cfg is the configuration of the router that received them.
func (u *rejected) problem(cfg *RouterConfig) string {
	others := ""
	if u.carp {
		others = "CARP"
	} else if len(u.addresses) > 0 && !HaveCommon(cfg.Addresses, u.addresses) && !slices.Contains(cfg.Peers, u.from) {
		others = list(u.addresses)
	}
	if others != "" {
		return fmt.Sprintf("router_id %d is also used by %s for %s: ignored (remedy: a router_id that is free in this network)", cfg.VRID, u.from, others)
	}
	why, remedy := u.reason.String(), dropRemedies[u.reason]
	if u.reason == DropVersion {
		why = fmt.Sprintf("version %d instead of %d", u.version, cfg.version())
	}
	if remedy != "" {
		remedy = " (remedy: " + remedy + ")"
	}
	return fmt.Sprintf("the adverts of %s are dropped: %s%s", u.from, why, remedy)
}

// dropRemedies maps drop reasons to remedies. The remedies assume that the sender belongs to the same virtual router.
var dropRemedies = map[DropReason]string{
	DropTTL:            "the same peers on all nodes, or none",
	DropDestination:    "the same peers on all nodes, or none",
	DropPeer:           "list it in peers on all nodes",
	DropVersion:        "the same version on all nodes; keepalived calls it vrrp_version",
	DropAuthentication: "the same authentication on all nodes",
	DropOtherInterval:  "the same interval on all nodes",
}

// list names the first three addresses.
func list(addresses []netip.Addr) string {
	const most = 3
	names := slicesx.Map(addresses[:min(most, len(addresses))], netip.Addr.String)
	if more := len(addresses) - most; more > 0 {
		names = append(names, fmt.Sprintf("%d more", more))
	}
	return strings.Join(names, ", ")
}
