package vrrp

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// rejected records the last advert from another node that a router dropped, so that its status can explain the problem.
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
func (rej *rejected) reject(d *Datagram, reason DropReason, at time.Time) {
	*rej = rejected{from: d.Source, reason: reason, at: at, addresses: rej.addresses[:0]}
	b := d.Payload
	isAdvert := len(b) >= headerLen && typeOf(b) == typeAdvert
	if !isAdvert || reason == DropChecksum {
		return
	}
	rej.version = versionOf(b)
	rej.carp = isCARP(b)

	family := FamilyOf(d.Source)
	end, length := layout(b, family)
	if len(b) == length || len(b) == length+trailerLen {
		rej.addresses = appendAddresses(rej.addresses, b[headerLen:end], family)
	}
}

// ongoingAt reports whether adverts were still being dropped at the given time, or later. The sender might use a longer
// interval than this router: one second is usual.
func (rej *rejected) ongoingAt(at time.Time, cfg *RouterConfig) bool {
	senderInterval := max(cfg.Interval, time.Second)
	recent := at.Sub(rej.at) < 4*senderInterval
	return rej.from.IsValid() && recent
}

// isCARP reports whether a message belongs to CARP, which uses the same protocol number and multicast group as VRRP.
// Where VRRP has the number of addresses, CARP puts the length of the data after the header, in units of 4 bytes. That
// data is a counter and an HMAC.
func isCARP(b []byte) bool {
	const dataWords = 7
	carpHeader := versionOf(b) == 2 && b[countStart] == dataWords
	return carpHeader && len(b) == headerLen+4*dataWords
}

// Incompatible describes another node that probably belongs to the same virtual router, but whose adverts this router
// drops.
type Incompatible struct {
	From netip.Addr `json:"from"`
	// Why names the check that the adverts failed. Remedy says how to fix the nodes' configs, or is empty if that's
	// unknown.
	Why    string `json:"why"`
	Remedy string `json:"remedy,omitempty"`
}

// foreignUse says what else the sender of the dropped advert uses the VRID for: "CARP", or a short list of its VIPs. It
// returns "" if the sender seems to belong to the same virtual router as cfg, the receiving router's config.
func (rej *rejected) foreignUse(cfg *RouterConfig) string {
	if rej.carp {
		return "CARP"
	}
	sharesAddress := HaveCommon(cfg.Addresses, rej.addresses)
	fromPeer := slices.Contains(cfg.Peers, rej.from)
	if sharesAddress || fromPeer {
		return ""
	}
	return abridge(rej.addresses)
}

// incompatible describes the dropped advert for RouterStatus.Incompatible. It returns nil if the sender belongs to a
// different virtual router.
func (rej *rejected) incompatible(cfg *RouterConfig) *Incompatible {
	if rej.foreignUse(cfg) != "" {
		return nil
	}
	i := &Incompatible{From: rej.from, Why: rej.reason.String(), Remedy: dropRemedies[rej.reason]}
	if rej.reason == DropVersion {
		i.Why = fmt.Sprintf("version %d instead of %d", rej.version, cfg.version())
	}
	return i
}

// problem describes the dropped adverts to an operator.
func (rej *rejected) problem(cfg *RouterConfig) string {
	i := rej.incompatible(cfg)
	if i == nil {
		return fmt.Sprintf("router_id %d is also used by %s for %s: ignored%s",
			cfg.VRID, rej.from, rej.foreignUse(cfg), phrase.Remedy("a router_id that is free in this network"))
	}
	text := fmt.Sprintf("the adverts of %s are dropped: %s", i.From, i.Why)
	if i.Remedy != "" {
		text += phrase.Remedy(i.Remedy)
	}
	return text
}

// dropRemedies holds the fix to suggest to an operator for each drop reason. The fixes assume that the sender belongs
// to the same virtual router.
var dropRemedies = map[DropReason]string{
	DropTTL:            "the same peers on all nodes, or none",
	DropDestination:    "the same peers on all nodes, or none",
	DropPeer:           "list it in peers on all nodes",
	DropVersion:        "the same version on all nodes; keepalived calls it vrrp_version",
	DropCount:          "the same program on all nodes, if keepalived has no virtual_ipaddress",
	DropAuthentication: "the same authentication on all nodes",
	DropOtherInterval:  "the same interval on all nodes",
}

// abridge formats a list of addresses for a message, naming at most three.
func abridge(addresses []netip.Addr) string {
	const most = 3
	texts := slicesx.Map(addresses, netip.Addr.String)
	return phrase.List(texts, most)
}
