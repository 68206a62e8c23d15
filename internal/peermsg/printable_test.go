package peermsg

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

// hostile returns a message with the same text in each kind of place.
func hostile(text string) Message {
	address := netip.MustParseAddr("fe80::1").WithZone(text)
	return Message{
		Node:          "lvs2",
		RunID:         "x",
		Unserved:      []string{text},
		Routers:       []Router{{Name: "edge", Outage: text, CloudMove: CloudMove{Problem: text}}},
		NotUp:         []NotUp{{ID: text}},
		Announcements: []Announcement{{Address: address}},
	}
}

// hostileTexts maps texts to the form in which they arrive.
var hostileTexts = map[string]string{
	"a\u00a0b":               "a.b",
	"\x1b[2J":                ".[2J",
	"a\nb":                   "a.b",
	strings.Repeat("x", 300): strings.Repeat("x", maxText-len("…")) + "…",
}

func TestNoTextHidesItsSender(t *testing.T) {
	for text, want := range hostileTexts {
		datagram, err := marshal(page{Version: Version, Pages: 1, Message: hostile(text)})
		if err != nil {
			t.Fatal(err)
		}
		wanted := hostile(want)
		got, err := decode(datagram)
		if err != nil || !got.Equal(&wanted) {
			t.Errorf("%q was read as %+v, error %v", text, got, err)
		}
	}
}

// Releases up to 0.4.0 drop a datagram with a text that is unprintable or too long, or with more than three services.
func TestEarlierReleasesAcceptEveryDatagram(t *testing.T) {
	texts := slices.Collect(maps.Keys(hostileTexts))
	texts = append(texts, strings.Repeat("\xff", 200))
	for _, text := range texts {
		m := hostile(text)
		m.Unserved = append(m.Unserved, "b", "c", "d")
		datagrams, err := Encode(m)
		if err != nil {
			t.Fatal(err)
		}
		if m.NotUp[0].ID != text {
			t.Errorf("Encode has changed its argument: %q", m.NotUp[0].ID)
		}
		for _, datagram := range datagrams {
			var raw page
			if err := json.Unmarshal(datagram, &raw); err != nil {
				t.Fatal(err)
			}
			clean := printable(raw.Message)
			if !clean.Equal(&raw.Message) || len(raw.Unserved) > 3 {
				t.Errorf("0.4.0 would drop %s", datagram)
			}
		}
	}
}

func TestMessageNamesAllUnservedServices(t *testing.T) {
	m := Message{Node: "lvs2", RunID: "x", Seq: 1}
	for i := range 150 {
		m.Unserved = append(m.Unserved, fmt.Sprint("service", i))
	}
	datagrams, err := Encode(m)
	if err != nil {
		t.Fatal(err)
	}
	inbox := NewInbox("self")
	for _, d := range datagrams {
		inbox.Hear(epoch, Datagram{Payload: d})
	}
	if got := inbox.Peers(epoch); len(got) != 1 || !got[0].Equal(&m) {
		t.Errorf("received %+v", got)
	}
}
