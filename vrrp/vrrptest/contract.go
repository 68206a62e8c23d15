package vrrptest

import (
	"bytes"
	"errors"
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/vrrp"
)

// Endpoint is one of the two hosts that [Contract] tests with. Its interface must have exactly two addresses, Virtual
// first and Real second. Both must be IPv4 or both link-local IPv6, which decides the family that Contract tests.
type Endpoint struct {
	vrrp.Network
	Interface string
	Virtual   netip.Addr
	Real      netip.Addr
}

// group returns the multicast group of the endpoint's family.
func (e Endpoint) group() netip.Addr { return vrrp.FamilyOf(e.Real).Group() }

// Contract checks that an implementation of [vrrp.Network] and [vrrp.Port] behaves as a Speaker expects. Each subtest
// calls hosts to get two hosts on the same segment. Both this package's [LAN] and the real sockets in package vrrpsock
// must pass it.
func Contract(t *testing.T, hosts func(t *testing.T) (a, b Endpoint)) {
	open := func(t *testing.T, e Endpoint) vrrp.Port {
		t.Helper()
		cfg := &vrrp.RouterConfig{Interface: e.Interface, Addresses: []netip.Addr{e.Virtual}}
		p, err := vrrp.Open(e, cfg)
		must(t, err)
		t.Cleanup(func() { _ = p.Close() })
		return p
	}
	advert := func(t *testing.T, e Endpoint, vrid uint8) []byte {
		t.Helper()
		p := vrrp.Packet{
			VRID:      vrid,
			Priority:  100,
			Interval:  time.Second,
			Addresses: []netip.Addr{e.Virtual},
		}
		m, err := p.Append(nil, e.Real, e.group())
		must(t, err)
		return m
	}
	send := func(t *testing.T, p vrrp.Port, e Endpoint, messages ...[]byte) {
		t.Helper()
		if n, err := p.Send(e.Real, messages); n != len(messages) || err != nil {
			t.Fatalf("Send = %d, %v, want %d", n, err, len(messages))
		}
	}

	t.Run("an interface that does not exist is not opened", func(t *testing.T) {
		a, _ := hosts(t)
		openers := []func(string) (vrrp.Port, error){a.Open, a.Open6}
		for _, open := range openers {
			if p, err := open("none0"); err == nil || p != nil {
				t.Errorf("Open = %v, %v, want nil and an error", p, err)
			}
		}
	})
	t.Run("the source is the first address that is not excluded, or one that the peers list", func(t *testing.T) {
		a, b := hosts(t)
		p := open(t, a)
		notVirtual := vrrp.SourceRule{Virtual: []netip.Addr{a.Virtual}}
		if got, err := p.Source(notVirtual); got != a.Real || err != nil {
			t.Errorf("Source = %v, %v, want %v", got, err, a.Real)
		}
		usedBefore := vrrp.SourceRule{Before: a.Real}
		if got, err := p.Source(usedBefore); got != a.Real || err != nil {
			t.Errorf("Source afterwards = %v, %v, want the same one", got, err)
		}
		listed := vrrp.SourceRule{Peers: []netip.Addr{b.Real, a.Real}, Before: a.Virtual}
		if got, err := p.Source(listed); got != a.Real || err != nil {
			t.Errorf("Source for peers that list %v = %v, %v", a.Real, got, err)
		}
		excluded := vrrp.SourceRule{Virtual: []netip.Addr{a.Virtual, a.Real}}
		if got, err := p.Source(excluded); !errors.Is(err, vrrp.ErrNoSource) {
			t.Errorf("Source with everything excluded = %v, %v, want ErrNoSource", got, err)
		}
	})
	t.Run("what is sent is received in order, but not by the sender", func(t *testing.T) {
		a, b := hosts(t)
		from := open(t, a)
		to := open(t, b)
		want := [][]byte{advert(t, a, 1), advert(t, a, 2), advert(t, a, 255)}
		send(t, from, a, want...)
		for i, d := range collect(t, to, len(want)) {
			addressed := d.Source == a.Real && d.Destination == a.group()
			intact := d.TTL == 255 && bytes.Equal(d.Payload, want[i])
			if !addressed || !intact {
				t.Errorf("datagram %d = %+v, want %x from %v", i, d, want[i], a.Real)
			}
		}
		send(t, to, b, advert(t, b, 3))
		if d := collectOne(t, from); d.Source != b.Real {
			t.Errorf("the first that the sender receives is from %v, want %v", d.Source, b.Real)
		}
	})
	t.Run("what is sent to a host is received by that host", func(t *testing.T) {
		a, b := hosts(t)
		from := open(t, a)
		to := open(t, b)
		want := []vrrp.Outgoing{
			{To: b.Real, Message: advert(t, a, 1)},
			{To: b.Real, Message: advert(t, a, 2)},
		}
		if n, err := from.SendTo(a.Real, want); n != 2 || err != nil {
			t.Fatalf("SendTo = %d, %v", n, err)
		}
		for i, d := range collect(t, to, len(want)) {
			addressed := d.Source == a.Real && d.Destination == b.Real
			intact := d.TTL == 255 && bytes.Equal(d.Payload, want[i].Message)
			if !addressed || !intact {
				t.Errorf("datagram %d = %+v, want %x from %v", i, d, want[i].Message, a.Real)
			}
		}
	})
	t.Run("only VRIDs of interest are received", func(t *testing.T) {
		a, b := hosts(t)
		from := open(t, a)
		to := open(t, b)
		var vrids vrrp.VRIDs
		vrids.Add(7)
		must(t, to.Listen(vrids))
		adverts := [][]byte{advert(t, a, 6), advert(t, a, 7), advert(t, a, 8)}
		send(t, from, a, adverts...)
		message := collectOne(t, to).Payload
		if got := message[vridStart]; got != 7 {
			t.Errorf("received VRID %d, want 7", got)
		}
	})
	t.Run("what is too short for a VRID is received with VRID 0", func(t *testing.T) {
		a, b := hosts(t)
		from := open(t, a)
		to := open(t, b)
		var vrids vrrp.VRIDs
		for _, interest := range []uint8{7, 0} {
			vrids.Add(interest)
			must(t, to.Listen(vrids))
			tooShort := []byte{0x31}
			send(t, from, a, tooShort, advert(t, a, 7))
			message := collectOne(t, to).Payload
			gotShort := len(message) == len(tooShort)
			wantShort := interest == 0
			if gotShort != wantShort {
				t.Errorf("with interest in VRID %d a message of one octet was received: %v, want %v",
					interest, gotShort, wantShort)
			}
		}
	})
	t.Run("the other family's adverts are not received", func(t *testing.T) {
		a, b := hosts(t)
		other := b.Open6
		if a.Real.Is6() {
			other = b.Open
		}
		to, err := other(b.Interface)
		must(t, err)
		from := open(t, a)
		same := open(t, b)
		send(t, from, a, advert(t, a, 1))
		collect(t, same, 1)
		received := make(chan int)
		go func() {
			_ = to.Wait() // ends by Close
			n, _ := to.Receive(vrrp.Datagrams(1))
			received <- n
		}()
		must(t, to.Close())
		if n := <-received; n != 0 {
			t.Errorf("received %d", n)
		}
	})
	t.Run("receiving never waits", func(t *testing.T) {
		a, b := hosts(t)
		from := open(t, a)
		to := open(t, b)
		if n, err := to.Receive(vrrp.Datagrams(2)); n != 0 || err != nil {
			t.Errorf("Receive without datagrams = %d, %v, want 0", n, err)
		}
		send(t, from, a, advert(t, a, 1))
		must(t, to.Wait())
		if n, err := to.Receive(vrrp.Datagrams(2)); n != 1 || err != nil {
			t.Errorf("Receive after Wait = %d, %v, want 1", n, err)
		}
	})
	t.Run("close ends Wait, Receive and Send", func(t *testing.T) {
		a, _ := hosts(t)
		p := open(t, a)
		ended := make(chan error)
		go func() { ended <- p.Wait() }()
		if err := p.Close(); err != nil {
			t.Errorf("Close = %v", err)
		}
		if err := <-ended; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Wait = %v, want net.ErrClosed", err)
		}
		if n, err := p.Receive(vrrp.Datagrams(1)); n != 0 || !errors.Is(err, net.ErrClosed) {
			t.Errorf("Receive = %d, %v, want net.ErrClosed", n, err)
		}
		n, err := p.Send(a.Real, [][]byte{advert(t, a, 1)})
		if n != 0 || !errors.Is(err, net.ErrClosed) {
			t.Errorf("Send = %d, %v, want net.ErrClosed", n, err)
		}
	})
}

// collectOne waits for the next datagram on p and returns a copy of it; see collect.
func collectOne(t *testing.T, p vrrp.Port) vrrp.Datagram {
	t.Helper()
	return collect(t, p, 1)[0]
}

// collect waits until p has received at least n datagrams, and returns copies of them. It fails the test if that takes
// more than 10 seconds.
func collect(t *testing.T, p vrrp.Port, n int) []vrrp.Datagram {
	t.Helper()
	stop := time.AfterFunc(10*time.Second, func() { _ = p.Close() })
	defer stop.Stop()
	var all []vrrp.Datagram
	for len(all) < n {
		into := vrrp.Datagrams(n)
		err := p.Wait()
		got := 0
		if err == nil {
			got, err = p.Receive(into)
		}
		if err != nil {
			t.Fatalf("receiving datagram %d of %d: %v", len(all)+1, n, err)
		}
		all = append(all, into[:got]...)
	}
	return all
}

// must stops the test if err isn't nil.
func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}
