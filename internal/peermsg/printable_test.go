package peermsg

import (
	"encoding/json"
	"fmt"
	"net/netip"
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

func TestEncodeSendsOnlyPrintableTexts(t *testing.T) {
	for text, want := range hostileTexts {
		m := hostile(text)
		datagrams, err := Encode(m)
		if err != nil {
			t.Fatal(err)
		}
		if m.NotUp[0].ID != text {
			t.Errorf("Encode has changed its argument: %q", m.NotUp[0].ID)
		}
		var sent page
		if err := json.Unmarshal(datagrams[0], &sent); err != nil {
			t.Fatal(err)
		}
		if sent.Unserved[0] != want || sent.Routers[0].Outage != want {
			t.Errorf("%q was sent as %s", text, datagrams[0])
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
		if _, err := decode(d); err != nil {
			t.Errorf("decoding %s: %v", d, err)
		}
		inbox.Hear(epoch, Datagram{Payload: d})
	}
	if got := inbox.Peers(epoch); len(got) != 1 || !got[0].Equal(&m) {
		t.Errorf("received %+v", got)
	}
}

func TestUnservedMayBeLongAndContinueOnTheNextPage(t *testing.T) {
	inbox := NewInbox("self")
	for i, services := range []string{"a b c d e", "f g h i"} {
		m := Message{Node: "lvs2", RunID: "x", Seq: 1, Unserved: strings.Fields(services)}
		datagram, err := marshal(page{Version: Version, Page: i, Pages: 2, Message: m})
		if err != nil {
			t.Fatal(err)
		}
		inbox.Hear(epoch, Datagram{Payload: datagram})
	}
	got := inbox.Peers(epoch)
	if len(got) != 1 || strings.Join(got[0].Unserved, " ") != "a b c d e f g h i" {
		t.Errorf("received %+v", got)
	}
}

// 0.13.0 repeats the first services on each page, and sends the others in a list of their own.
func TestUnservedOfTheLastReleaseIsReadWhole(t *testing.T) {
	const head = `{"v":1,"pages":2,"node":"lvs2","run":"x","seq":1,"unserved":["a","b","c"],`
	inbox := NewInbox("self")
	inbox.Hear(epoch, Datagram{Payload: []byte(head + `"page":0,"more_unserved":["d"]}`)})
	inbox.Hear(epoch, Datagram{Payload: []byte(head + `"page":1,"more_unserved":["e"]}`)})
	got := inbox.Peers(epoch)
	if len(got) != 1 || strings.Join(got[0].Unserved, " ") != "a b c d e" {
		t.Errorf("received %+v", got)
	}
}
