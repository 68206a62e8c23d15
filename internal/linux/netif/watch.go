package netif

import (
	"bytes"
	"cmp"
	"maps"
	"net/netip"
	"slices"
)

// EventKind is the type of an Event.
type EventKind string

const (
	// LinkNew means that an interface was added, or existed when the watch began. It counts as
	// down until LinkUp. Renaming an interface causes LinkGone and LinkNew.
	LinkNew EventKind = "link new"
	// LinkGone means that an interface was removed. AddressGone is reported first for each of its addresses.
	LinkGone EventKind = "link gone"
	// LinkUp means that Link.Running is true now.
	LinkUp EventKind = "link up"
	// LinkDown means that Link.Running is no longer true.
	LinkDown EventKind = "link down"
	// AddressNew means that an address was added, existed when the watch began, changed its
	// tag, or is no longer tentative.
	AddressNew EventKind = "address new"
	// AddressGone means that an address was removed.
	AddressGone EventKind = "address gone"
	// Synced means that all existing links and addresses have been reported. It follows the first complete reading, and
	// each new reading after a loss of events.
	Synced EventKind = "synced"
	// LinkChanged means that the MAC address or MTU of an interface changed.
	LinkChanged EventKind = "link changed"
	// RoutingGone means that our routes or routing rules might have been removed. Watch does not report this kind; see
	// WatchRouting.
	RoutingGone EventKind = "routing gone"
)

// Event is one change of a link or an address.
type Event struct {
	Kind    EventKind
	Link    Link           // unset for Synced and RoutingGone; for LinkGone, the link's last state
	Address PresentAddress // only for AddressNew and AddressGone
}

// Renews reports whether sockets, group memberships and daemons that are bound to the interface
// must be created again.
func (e Event) Renews() bool { return e.Kind == LinkUp || e.Kind == LinkChanged }

// tracker remembers the state that was reported, and converts changes to events.
type tracker struct {
	links     map[int]Link // by index
	addresses map[addressKey]PresentAddress
}

// addressKey identifies an address on the interface with an index.
type addressKey struct {
	index        int
	prefix, peer netip.Prefix
}

func (h heldAddress) key() addressKey { return addressKey{h.index, h.Prefix, h.peer} }

func newTracker() *tracker {
	return &tracker{links: map[int]Link{}, addresses: map[addressKey]PresentAddress{}}
}

// link processes the current state of a link.
func (t *tracker) link(now Link) []Event {
	before, known := t.links[now.Index]
	if known && before.Name != now.Name {
		return t.rename(now)
	}
	var events []Event
	if !known {
		events = append(events, Event{Kind: LinkNew, Link: now})
	} else if !bytes.Equal(before.MAC, now.MAC) || before.MTU != now.MTU {
		events = append(events, Event{Kind: LinkChanged, Link: now})
	}
	switch {
	case now.Running() && !before.Running():
		events = append(events, Event{Kind: LinkUp, Link: now})
	case before.Running() && !now.Running():
		events = append(events, Event{Kind: LinkDown, Link: now})
	}
	t.links[now.Index] = now
	return events
}

// rename reports a link and its addresses as gone under the old name, and then as added under the new name.
func (t *tracker) rename(now Link) []Event {
	kept := maps.Clone(t.addresses)
	events := t.linkGone(now.Index)
	events = append(events, t.link(now)...)
	for _, key := range sortedKeys(kept, now.Index) {
		h := heldAddress{PresentAddress: kept[key], index: key.index, peer: key.peer}
		events = append(events, t.address(h)...)
	}
	return events
}

// linkGone processes the removal of a link.
func (t *tracker) linkGone(index int) []Event {
	last, known := t.links[index]
	if !known {
		return nil
	}
	var events []Event
	for _, key := range sortedKeys(t.addresses, index) {
		events = append(events, t.addressGone(key)...)
	}
	delete(t.links, index)
	return append(events, Event{Kind: LinkGone, Link: last})
}

// address processes an existing address. It ignores addresses of unknown links, because those notifications are older
// than the last reading.
func (t *tracker) address(h heldAddress) []Event {
	link, known := t.links[h.index]
	if !known {
		return nil
	}
	h.Interface = link.Name
	unchanged := t.addresses[h.key()] == h.PresentAddress
	if unchanged {
		return nil
	}
	t.addresses[h.key()] = h.PresentAddress
	return []Event{{Kind: AddressNew, Link: link, Address: h.PresentAddress}}
}

// addressGone processes the removal of an address.
func (t *tracker) addressGone(key addressKey) []Event {
	last, known := t.addresses[key]
	if !known {
		return nil
	}
	delete(t.addresses, key)
	return []Event{{Kind: AddressGone, Link: t.links[key.index], Address: last}}
}

// sync processes a complete reading.
func (t *tracker) sync(links []Link, held []heldAddress) []Event {
	var events []Event
	names := namesOf(links)
	// Report renamed links as gone first, because another link may have their old name now.
	for _, index := range slices.Sorted(maps.Keys(t.links)) {
		goneOrRenamed := names[index] != t.links[index].Name
		if goneOrRenamed {
			events = append(events, t.linkGone(index)...)
		}
	}
	for _, l := range links {
		events = append(events, t.link(l)...)
	}
	present := map[addressKey]bool{}
	for _, h := range held {
		present[h.key()] = true
	}
	for _, key := range sortedKeys(t.addresses, allLinks) {
		if !present[key] {
			events = append(events, t.addressGone(key)...)
		}
	}
	for _, h := range held {
		events = append(events, t.address(h)...)
	}
	return append(events, Event{Kind: Synced})
}

// allLinks is the index with which sortedKeys selects every link.
const allLinks = 0

// sortedKeys returns the keys of one link, or of allLinks.
func sortedKeys(addresses map[addressKey]PresentAddress, index int) []addressKey {
	var keys []addressKey
	for key := range addresses {
		if index == allLinks || key.index == index {
			keys = append(keys, key)
		}
	}
	slices.SortFunc(keys, func(a, b addressKey) int {
		return cmp.Or(
			cmp.Compare(a.index, b.index),
			comparePrefixes(a.prefix, b.prefix),
			comparePrefixes(a.peer, b.peer),
		)
	})
	return keys
}

func comparePrefixes(a, b netip.Prefix) int {
	return cmp.Or(a.Addr().Compare(b.Addr()), cmp.Compare(a.Bits(), b.Bits()))
}
