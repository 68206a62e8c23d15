package vrrpsock_test

import (
	"os"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/vrrp"
	"github.com/haldir-lb/haldir/vrrp/vrrpsock"
)

// listen opens a socket to pass to another process.
func (h *host) listen() (socket *os.File) {
	h.Helper()
	h.withEth0(func(netlink.Link) {
		var err error
		socket, err = vrrpsock.Listen("eth0")
		h.must(err)
	})
	if socket == nil {
		h.FailNow()
	}
	return socket
}

// filePort makes a port from that socket.
func (h *host) filePort(socket *os.File) (ifname string, p vrrp.Port, err error) {
	h.withEth0(func(netlink.Link) { ifname, p, err = vrrpsock.FilePort(socket) })
	return ifname, p, err
}

func TestFilePortReceivesEarlierPackets(t *testing.T) {
	s := newSegment(t)
	a := s.addHost("a", alpha)
	b := s.addHost("b", beta)
	from := a.mustOpen()
	socket := b.listen()
	sendAdvert(t, from, alpha, 51)
	ifname, to, err := b.filePort(socket)
	if err != nil {
		t.Fatal(err)
	}
	defer to.Close()
	if ifname != "eth0" {
		t.Errorf("it listens on %q", ifname)
	}
	if got := receive(t, to); len(got) != 1 || got[0].Source != alpha {
		t.Errorf("received %+v, want the packet that arrived before FilePort", got)
	}
	sendAdvert(t, to, beta, 51)
	got := receive(t, from)
	if len(got) != 1 || got[0].Source != beta || got[0].TTL != 255 {
		t.Errorf("it sends %+v", got)
	}
}

func TestFilePortNeedsTheInterface(t *testing.T) {
	h := newSegment(t).addHost("a", alpha)
	socket := h.listen()
	h.withEth0(func(eth0 netlink.Link) {
		h.must(netlink.LinkDel(eth0))
	})
	h.ns.Do(t, func() {
		_, p, err := vrrpsock.FilePort(socket)
		if err == nil || !strings.Contains(err.Error(), "finding its interface") {
			t.Errorf("FilePort = %v, %v", p, err)
		}
	})
	if socket.Close() == nil {
		t.Error("the file is still open")
	}
}
