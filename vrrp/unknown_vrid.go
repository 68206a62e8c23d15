package vrrp

import (
	"maps"
	"net/netip"
	"slices"
	"time"
)

// strangersEvery is how often a port's filter is reopened to VRIDs that have no router here, so that the status can
// list them. Each such VRID is filtered out again after its first packet, so that a flood doesn't wake this process.
const strangersEvery = time.Minute

// stranger records the last packet with a VRID that has no router on the link.
type stranger struct {
	from   netip.Addr
	at     time.Time
	logged bool // a packet with this VRID was logged
}

// acceptUnknown reopens the port's filter to all VRIDs that have no router here, and forgets those that haven't been
// seen for two periods of strangersEvery.
func (lnk *link) acceptUnknown(now time.Time) {
	lnk.filterOpenedAt = now
	maps.DeleteFunc(lnk.strangers, func(_ uint8, s stranger) bool {
		return now.Sub(s.at) > 2*strangersEvery
	})
	lnk.updateFilter()
}

// wants reports whether the port's filter should let this VRID through. That's true if it has a router here, or hasn't
// been seen since acceptUnknown last reopened the filter. Until the first acceptUnknown, only VRIDs with a router get
// through.
func (lnk *link) wants(vrid uint8) bool {
	if lnk.routers[vrid] != nil {
		return true
	}
	acceptsUnknown := !lnk.filterOpenedAt.IsZero()
	return acceptsUnknown && !lnk.heardSinceFilterOpened(vrid)
}

// heardSinceFilterOpened reports whether a packet with this unknown VRID has arrived since the last acceptUnknown.
func (lnk *link) heardSinceFilterOpened(vrid uint8) bool {
	s, known := lnk.strangers[vrid]
	return known && !s.at.Before(lnk.filterOpenedAt)
}

// countUnknown counts a packet whose VRID has no router on the link, and filters that VRID out. It logs each such VRID
// once.
func (l *loop) countUnknown(now time.Time, lnk *link, d *Datagram) {
	id, hasVRID := vrid(d.Payload)
	reason := DropVRID
	if !hasVRID {
		reason = DropLength
	}
	lnk.dropped[reason]++
	if lnk.heardSinceFilterOpened(id) {
		return // received before the port filtered it out
	}
	s := lnk.strangers[id]
	s.from = d.Source
	s.at = now
	if !s.logged {
		s.logged = l.logDrop(now, lnk, d, reason)
	}
	lnk.strangers[id] = s
	lnk.updateFilter()
}

// LinkStatus describes the dropped packets of one interface and family.
type LinkStatus struct {
	Interface string `json:"interface"`
	Family    Family `json:"family"`
	// Dropped counts the packets of all VRIDs that failed a receive check, by DropReason.String. Reasons with a count
	// of zero are omitted. For a VRID that has no router here, only about one packet a minute is counted.
	Dropped map[string]uint64 `json:"dropped"`
	// Strangers lists the recently received VRIDs that have no router here, in ascending order.
	Strangers []Stranger `json:"strangers"`
}

// Stranger describes the last counted packet with a VRID that has no router on the interface.
type Stranger struct {
	VRID uint8         `json:"vrid"` // 0 if the message is too short to have one
	From netip.Addr    `json:"from"`
	Age  time.Duration `json:"age"`
}

// status returns the link's entry for Speaker.Links.
func (lnk *link) status(now time.Time) LinkStatus {
	s := LinkStatus{Interface: lnk.name, Family: lnk.family, Dropped: lnk.dropped.byName()}
	for _, id := range slices.Sorted(maps.Keys(lnk.strangers)) {
		last := lnk.strangers[id]
		s.Strangers = append(s.Strangers, Stranger{VRID: id, From: last.from, Age: now.Sub(last.at)})
	}
	return s
}
