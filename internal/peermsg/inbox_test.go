package peermsg

import (
	"fmt"
	"math"
	"net/netip"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"
)

// messageFrom returns a message that fits into one datagram.
func messageFrom(t *testing.T, node, run string, seq uint64) Datagram {
	t.Helper()
	datagrams, err := Encode(Message{Node: node, RunID: run, Seq: seq})
	if err != nil || len(datagrams) != 1 {
		t.Fatalf("encoding: %d datagrams, %v", len(datagrams), err)
	}
	return Datagram{
		From:      netip.MustParseAddr("192.0.2.2"),
		Interface: "eth0",
		Payload:   datagrams[0],
	}
}

// summarize returns "node/run#seq " for each peer.
func summarize(peers []Peer) string {
	text := ""
	for _, p := range peers {
		text += fmt.Sprintf("%s/%s#%d ", p.Node, p.RunID, p.Seq)
	}
	return text
}

func TestOwnMessagesAreNoPeer(t *testing.T) {
	in := NewInbox("a")
	in.Hear(epoch, messageFrom(t, "lvs1", "a", 1))
	if got := summarize(in.Peers(epoch)); got != "" {
		t.Errorf("peers = %q, want none", got)
	}
}

func TestAnotherMachineOfTheSameNameIsAPeer(t *testing.T) {
	in := NewInbox("a")
	in.Hear(epoch, messageFrom(t, "lvs1", "b", 1))
	got := summarize(in.Peers(epoch))
	if want := "lvs1/b#1 "; got != want {
		t.Errorf("peers = %q, want %q", got, want)
	}
}

func TestLateMessagesAndCopiesChangeNothing(t *testing.T) {
	in := NewInbox("a")
	for _, seq := range []uint64{5, 4, 5} {
		at := epoch.Add(time.Duration(seq))
		in.Hear(at, messageFrom(t, "lvs2", "b", seq))
	}
	peers := in.Peers(epoch)
	const want = "lvs2/b#5 "
	firstArrival := epoch.Add(5 * time.Nanosecond)
	got := summarize(peers)
	if got != want || !peers[0].At.Equal(firstArrival) {
		t.Errorf("peers = %q at %v, want %q", got, peers[0].At, want)
	}
}

// If two directors share several links, each message arrives on all of them, in any order.
func TestPeerKeepsItsAddressWhileItSendsFromIt(t *testing.T) {
	in := NewInbox("a")
	other := func(seq uint64) Datagram {
		d := messageFrom(t, "lvs2", "b", seq)
		d.From = netip.MustParseAddr("198.51.100.2")
		d.Interface = "eth1"
		return d
	}
	steps := []struct {
		after time.Duration
		Datagram
		want string
	}{
		{0, messageFrom(t, "lvs2", "b", 1), "192.0.2.2"},
		{time.Second, other(2), "192.0.2.2"},
		{Silence, other(3), "192.0.2.2"},
		{Silence + time.Second, other(4), "198.51.100.2"},
	}
	for _, step := range steps {
		in.Hear(epoch.Add(step.after), step.Datagram)
		p := in.Peers(epoch)[0]
		if p.From.String() != step.want {
			t.Errorf("after %v it is at %s, want %s", step.after, p.From, step.want)
		}
	}
}

func TestInboxHasOnlyCompleteMessages(t *testing.T) {
	in := NewInbox("a")
	first, err := Encode(sampleMessage(100))
	if err != nil {
		t.Fatal(err)
	}
	for _, d := range first[1:] {
		in.Hear(epoch, Datagram{Payload: d})
		in.Hear(epoch, Datagram{Payload: d})
	}
	if got := summarize(in.Peers(epoch)); got != "" {
		t.Errorf("peers without the first page = %q, want none", got)
	}
	complete := in.Hear(epoch, Datagram{Payload: first[0]})
	if !complete {
		t.Error("not complete with all pages")
	}
}

func TestASilentPeerIsKeptForAnHour(t *testing.T) {
	in := NewInbox("a")
	in.Hear(epoch, messageFrom(t, "lvs2", "b", 1))
	justBefore := epoch.Add(59 * time.Minute)
	got := summarize(in.Peers(justBefore))
	if want := "lvs2/b#1 "; got != want {
		t.Errorf("peers = %q, want %q", got, want)
	}
	justAfter := epoch.Add(61 * time.Minute)
	if got := summarize(in.Peers(justAfter)); got != "" {
		t.Errorf("peers = %q, want none", got)
	}
}

func TestARestartedPeerReplacesItsFormerSelf(t *testing.T) {
	in := NewInbox("a")
	in.Hear(epoch, messageFrom(t, "lvs2", "b", 100))
	in.Hear(epoch.Add(time.Second), messageFrom(t, "lvs2", "c", 1))
	later := epoch.Add(time.Second + Silence)
	got := summarize(in.Peers(later))
	if want := "lvs2/c#1 "; got != want {
		t.Errorf("peers = %q, want %q", got, want)
	}
}

// Of two machines with the same name, one was cut off for a moment. It repeats what it sent before.
func TestForgottenDirectorIsHeardAgain(t *testing.T) {
	in := NewInbox("a")
	first := messageFrom(t, "lvs2", "b", 1)
	second := messageFrom(t, "lvs2", "c", 1)
	in.Hear(epoch, first)
	for after := time.Second; after <= 2*Silence; after += time.Second {
		in.Hear(epoch.Add(after), second)
	}
	now := epoch.Add(2 * Silence)
	got := summarize(in.Peers(now))
	if want := "lvs2/c#1 "; got != want {
		t.Fatalf("peers = %q, want %q", got, want)
	}
	in.Hear(now, first)
	got = summarize(in.Peers(now))
	if want := "lvs2/b#1 lvs2/c#1 "; got != want {
		t.Errorf("peers = %q, want %q", got, want)
	}
}

func TestStrangersCannotFillTheInbox(t *testing.T) {
	in := NewInbox("a")
	refused := 0
	for i := range 10 * maxPeers {
		stranger := messageFrom(t, fmt.Sprint("n", i), fmt.Sprint("r", i), 1)
		accepted := in.Hear(epoch, stranger)
		if !accepted {
			refused++
		}
	}
	if got := len(in.Peers(epoch)); got != maxPeers || refused != 9*maxPeers {
		t.Errorf("peers = %d, refused %d, want %d and %d", got, refused, maxPeers, 9*maxPeers)
	}
}

// Forged names must not displace an expected director. When they are silent, any other director finds room too.
func TestInventedNamesMakeRoomForDirectors(t *testing.T) {
	in := NewInbox("a")
	in.Expects = func(node string, _ netip.Addr) bool { return node == "lvs2" }
	// flood sends messages of many runs. A # in the pattern of the node's name stands for their number.
	flood := func(at time.Time, pattern string) {
		for i := range 10 * maxPeers {
			node := strings.ReplaceAll(pattern, "#", fmt.Sprint(i))
			run := fmt.Sprint("r", i, at.Unix())
			in.Hear(at, messageFrom(t, node, run, 1))
		}
	}
	has := func(at time.Time, run string) bool {
		return slices.ContainsFunc(in.Peers(at), func(p Peer) bool { return p.RunID == run })
	}
	flood(epoch, "n#")
	in.Hear(epoch, messageFrom(t, "lvs2", "real", 1))
	flood(epoch, "m#")
	if !has(epoch, "real") {
		t.Error("a director that is awaited has no room")
	}
	later := epoch.Add(Silence + time.Second)
	in.Hear(later, messageFrom(t, "lvs3", "another", 1))
	if !has(later, "another") {
		t.Error("names that are silent keep a director out")
	}
	// Forged messages with the name of a director can displace it, but only until its next datagram, which may be
	// a repetition.
	flood(later, "lvs2")
	in.Hear(later, messageFrom(t, "lvs2", "real", 1))
	if !has(later, "real") || !has(later, "another") {
		t.Errorf("others of the same name keep a director out: %s", summarize(in.Peers(later)))
	}
}

// A director without changes repeats one page. That confirms its whole last message.
func TestRepeatedPageConfirmsWholeMessage(t *testing.T) {
	in := NewInbox("a")
	again := messageFrom(t, "lvs2", "b", 1)
	in.Hear(epoch, again)
	later := epoch.Add(2 * Silence)
	if p := in.Peers(later)[0]; !p.Silent(later) {
		t.Errorf("%+v is not silent after %v", p, 2*Silence)
	}
	complete := in.Hear(later, again)
	if complete {
		t.Error("a copy counts as a message")
	}
	p := in.Peers(later)[0]
	if p.Silent(later) || !p.Last.Equal(later) || !p.At.Equal(epoch) {
		t.Errorf("%+v, want it heard at %v and its message at %v", p, later, epoch)
	}
}

// A forged message with a high number must not hide a director, which repeats its last message with a lower number.
func TestAnInventedNumberDoesNotSilenceADirector(t *testing.T) {
	in := NewInbox("a")
	at := epoch
	real := messageFrom(t, "lvs2", "b", 12)
	in.Hear(at, real)
	in.Hear(at, messageFrom(t, "lvs2", "b", math.MaxUint64))
	for range 4 {
		at = at.Add(time.Second)
		in.Hear(at, real)
	}
	peers := in.Peers(at)
	const want = "lvs2/b#12 "
	if got := summarize(peers); got != want || peers[0].Silent(at) {
		t.Errorf("peers = %q, heard at %v, want %q and heard at %v", got, peers[0].Last, want, at)
	}
}

// An incomplete newer message does not confirm the last complete one.
func TestAnIncompleteMessageIsNoSignThatTheLastOneHolds(t *testing.T) {
	in := NewInbox("a")
	in.Hear(epoch, messageFrom(t, "lvs2", "b", 1))
	news := Message{Node: "lvs2", RunID: "b", Seq: 2}
	for i := range 2000 {
		news.NotUp = append(news.NotUp, NotUp{ID: fmt.Sprintf("tcp 192.0.2.1:%d", i)})
	}
	pages, err := Encode(news)
	if err != nil || len(pages) < 2 {
		t.Fatal(len(pages), err)
	}
	later := epoch.Add(2 * Silence)
	for range 2 {
		in.Hear(later, Datagram{Payload: pages[0]})
	}
	if p := in.Peers(later)[0]; !p.Silent(later) {
		t.Errorf("%+v counts as heard at %v", p, p.Last)
	}
}

func TestMessagesDifferByEachField(t *testing.T) {
	var empty Message
	for _, field := range reflect.VisibleFields(reflect.TypeFor[Message]()) {
		var m Message
		message := reflect.ValueOf(&m).Elem()
		v := message.FieldByIndex(field.Index)
		if v.Kind() == reflect.Struct {
			v = v.Field(0)
		}
		switch v.Kind() {
		case reflect.Slice:
			v.Set(reflect.MakeSlice(v.Type(), 1, 1))
		case reflect.Pointer:
			v.Set(reflect.New(v.Type().Elem()))
		case reflect.String:
			v.SetString("x")
		case reflect.Bool:
			v.SetBool(true)
		case reflect.Int, reflect.Int64:
			v.SetInt(1)
		default:
			v.SetUint(1)
		}
		same := m
		if m.Equal(&empty) || !m.Equal(&same) {
			t.Errorf("a message with %s equals an empty one, or not itself", field.Name)
		}
	}
	one := Message{Connections: &Connections{Own: 1}}
	other := Message{Connections: &Connections{Own: 1}}
	if !one.Equal(&other) {
		t.Error("equal counts of connections differ")
	}
}

// A configured node that died a day ago is still missing. A stranger is not.
func TestOnlyExpectedNodesAreRemembered(t *testing.T) {
	in := NewInbox("a")
	in.Expects = func(node string, _ netip.Addr) bool { return node == "lvs2" }
	in.Hear(epoch, messageFrom(t, "lvs2", "b", 1))
	in.Hear(epoch, messageFrom(t, "stranger", "c", 1))
	nextDay := epoch.Add(24 * time.Hour)
	got := summarize(in.Peers(nextDay))
	if want := "lvs2/b#1 "; got != want {
		t.Errorf("peers = %q, want %q", got, want)
	}
}

func TestPeerIsHeardOnEachInterfaceSeparately(t *testing.T) {
	in := NewInbox("a")
	hear := func(at time.Duration, links ...string) Peer {
		for _, name := range links {
			d := messageFrom(t, "lvs2", "b", 1)
			d.Interface = name
			in.Hear(epoch.Add(at), d)
		}
		return in.Peers(epoch.Add(at))[0]
	}
	want := func(when string, p Peer, onEth1 time.Duration) {
		t.Helper()
		if got := p.HeardOn("eth1").Sub(epoch); got != onEth1 {
			t.Errorf("%s, it was last heard on eth1 at %v, want %v", when, got, onEth1)
		}
	}
	want("after its first datagram", hear(0, "eth0"), 0)
	earlier := hear(time.Second, "eth0")
	want("after a datagram on eth0", earlier, 0)
	want("after a copy on eth1", hear(2*time.Second, "eth0", "eth1"), 2*time.Second)
	want("in an earlier result", earlier, 0)
	want("after eth1 has failed", hear(3*time.Second, "eth0"), 2*time.Second)
	want("after a silence", hear(time.Minute, "eth0"), time.Minute)
}
