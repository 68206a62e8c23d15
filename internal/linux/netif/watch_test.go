package netif

import (
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/google/go-cmp/cmp"
	"pgregory.net/rapid"
)

func running(name string, index int) Link {
	return Link{Name: name, Index: index, Up: true, Carrier: true}
}

func held(index int, prefix string, proto uint8) heldAddress {
	p := netip.MustParsePrefix(prefix)
	return heldAddress{
		PresentAddress: PresentAddress{Address: Address{"", p}, Ours: proto == Protocol, Proto: proto},
		index:          index,
	}
}

// eventLines formats events as lines.
func eventLines(events []Event) []string {
	var lines []string
	for _, e := range events {
		line := string(e.Kind) + " " + e.Link.Name
		if e.Kind == AddressNew || e.Kind == AddressGone {
			line += fmt.Sprintf(" %s %#x", e.Address.Prefix, e.Address.Proto)
		}
		lines = append(lines, line)
	}
	return lines
}

func TestTrackerReportsChanges(t *testing.T) {
	down := Link{Name: "eth0", Index: 2, Up: true}
	off := Link{Name: "eth0", Index: 2, Carrier: true}
	untagged := held(2, "192.0.2.1/24", noTag)
	otherLength := held(2, "192.0.2.1/32", noTag)
	tests := []struct {
		name string
		news func(*tracker) []Event
		want []string
	}{
		{
			name: "carrier lost",
			news: func(t *tracker) []Event { return t.link(down) },
			want: []string{"link down eth0"},
		},
		{
			name: "set down",
			news: func(t *tracker) []Event { return t.link(off) },
			want: []string{"link down eth0"},
		},
		{
			name: "same again",
			news: func(t *tracker) []Event { return t.link(running("eth0", 2)) },
			want: nil,
		},
		{
			name: "another MAC address",
			news: func(t *tracker) []Event {
				l := running("eth0", 2)
				l.MAC = net.HardwareAddr{2, 0, 0, 0, 0, 1}
				return t.link(l)
			},
			want: []string{"link changed eth0"},
		},
		{
			name: "another MTU",
			news: func(t *tracker) []Event {
				l := running("eth0", 2)
				l.MTU = 1000
				changed := t.link(l)
				changedBack := t.link(running("eth0", 2))
				return append(changed, changedBack...)
			},
			want: []string{"link changed eth0", "link changed eth0"},
		},
		{
			name: "new and up",
			news: func(t *tracker) []Event { return t.link(running("eth1", 3)) },
			want: []string{"link new eth1", "link up eth1"},
		},
		{
			name: "new and down",
			news: func(t *tracker) []Event { return t.link(Link{Name: "eth1", Index: 3}) },
			want: []string{"link new eth1"},
		},
		{
			name: "gone with its address",
			news: func(t *tracker) []Event { return t.linkGone(2) },
			want: []string{"address gone eth0 192.0.2.1/24 0x48", "link gone eth0"},
		},
		{
			name: "renamed",
			news: func(t *tracker) []Event { return t.link(running("lan", 2)) },
			want: []string{
				"address gone eth0 192.0.2.1/24 0x48", "link gone eth0",
				"link new lan", "link up lan", "address new lan 192.0.2.1/24 0x48",
			},
		},
		{
			name: "address removed",
			news: func(t *tracker) []Event { return t.addressGone(untagged.key()) },
			want: []string{"address gone eth0 192.0.2.1/24 0x48"},
		},
		{
			name: "another address removed",
			news: func(t *tracker) []Event { return t.addressGone(otherLength.key()) },
			want: nil,
		},
		{
			name: "address replaced by another program's",
			news: func(t *tracker) []Event { return t.address(untagged) },
			want: []string{"address new eth0 192.0.2.1/24 0x0"},
		},
		{
			name: "address of an unknown link",
			news: func(t *tracker) []Event { return t.address(held(9, "192.0.2.1/24", noTag)) },
			want: nil,
		},
		{
			name: "events lost, link replaced",
			news: func(t *tracker) []Event { return t.sync([]Link{running("eth0", 7)}, nil) },
			want: []string{"address gone eth0 192.0.2.1/24 0x48", "link gone eth0", "link new eth0", "link up eth0", "synced "},
		},
		{
			name: "events lost, nothing else",
			news: func(t *tracker) []Event {
				return t.sync([]Link{running("eth0", 2)}, []heldAddress{held(2, "192.0.2.1/24", Protocol)})
			},
			want: []string{"synced "},
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			tr := newTracker()
			tr.link(running("eth0", 2))
			tr.address(held(2, "192.0.2.1/24", Protocol))
			events := test.news(tr)
			if diff := cmp.Diff(test.want, eventLines(events)); diff != "" {
				t.Errorf("events (-want +got):\n%s", diff)
			}
		})
	}
}

// After each reading, the events add up to the state of the kernel, even if earlier events were lost.
func TestEventsMatchState(t *testing.T) {
	drawLink := rapid.Custom(func(t *rapid.T) Link {
		return Link{
			Name:    rapid.SampledFrom([]string{"a", "b", "c"}).Draw(t, "name"),
			Index:   rapid.IntRange(1, 4).Draw(t, "index"),
			Up:      true,
			Carrier: rapid.Bool().Draw(t, "carrier"),
		}
	})
	drawHeld := rapid.Custom(func(t *rapid.T) heldAddress {
		host := rapid.IntRange(1, 3).Draw(t, "host")
		index := rapid.IntRange(1, 4).Draw(t, "link")
		tag := rapid.SampledFrom([]uint8{0, Protocol}).Draw(t, "tag")
		return held(index, fmt.Sprintf("10.0.0.%d/24", host), tag)
	})
	rapid.Check(t, func(t *rapid.T) {
		tr := newTracker()
		up := map[string]bool{}
		addresses := map[string]uint8{}
		follow := func(events []Event) {
			for _, e := range events {
				key := e.Link.Name + " " + e.Address.Prefix.String()
				switch e.Kind {
				case LinkNew:
					up[e.Link.Name] = false
				case LinkGone:
					delete(up, e.Link.Name)
				case LinkUp, LinkDown:
					up[e.Link.Name] = e.Kind == LinkUp
				case AddressNew:
					addresses[key] = e.Address.Proto
				case AddressGone:
					delete(addresses, key)
				}
			}
		}
		for range rapid.IntRange(0, 20).Draw(t, "news") {
			switch rapid.IntRange(0, 3).Draw(t, "kind") {
			case 0:
				l := drawLink.Draw(t, "link")
				taken := func(other Link) bool { return other.Name == l.Name && other.Index != l.Index }
				known := slices.Collect(maps.Values(tr.links))
				if !slices.ContainsFunc(known, taken) {
					follow(tr.link(l))
				}
			case 1:
				index := rapid.IntRange(1, 4).Draw(t, "gone")
				follow(tr.linkGone(index))
			case 2:
				added := drawHeld.Draw(t, "address")
				follow(tr.address(added))
			case 3:
				removed := drawHeld.Draw(t, "address")
				follow(tr.addressGone(removed.key()))
			}
		}
		// A complete reading follows. No two of its links have the same name or index.
		nameOf := func(l Link) string { return l.Name }
		links := rapid.SliceOfNDistinct(drawLink, 0, 3, nameOf).Draw(t, "links")
		slices.SortFunc(links, func(a, b Link) int { return a.Index - b.Index })
		links = slices.CompactFunc(links, func(a, b Link) bool { return a.Index == b.Index })
		names := map[int]string{}
		wantUp := map[string]bool{}
		for _, l := range links {
			names[l.Index] = l.Name
			wantUp[l.Name] = l.Carrier
		}
		var present []heldAddress
		want := map[string]uint8{}
		candidates := rapid.SliceOfNDistinct(drawHeld, 0, 5, heldAddress.key).Draw(t, "held")
		for _, h := range candidates {
			if name, ok := names[h.index]; ok {
				present = append(present, h)
				want[name+" "+h.Prefix.String()] = h.Proto
			}
		}
		follow(tr.sync(links, present))
		if diff := cmp.Diff(wantUp, up); diff != "" {
			t.Fatalf("links that are up (-want +got):\n%s", diff)
		}
		if diff := cmp.Diff(want, addresses); diff != "" {
			t.Fatalf("addresses and tags (-want +got):\n%s", diff)
		}
	})
}
