package director

import (
	"context"
	"net/netip"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/supervisor"
)

// mortalLink is a link for one process. The process can die, and the link stays open.
type mortalLink struct {
	supervisor.Link
	in   chan supervisor.Message
	dead <-chan struct{}
}

func mortal(link supervisor.Link, dead <-chan struct{}) *mortalLink {
	in := make(chan supervisor.Message, cap(link.Receive()))
	m := &mortalLink{Link: link, in: in, dead: dead}
	go func() {
		for {
			select {
			case message, ok := <-link.Receive():
				if !ok {
					close(m.in)
					return
				}
				select {
				case m.in <- message:
				case <-dead:
					return
				}
			case <-dead:
				return
			}
		}
	}()
	return m
}

func (m *mortalLink) Receive() <-chan supervisor.Message { return m.in }

func (m *mortalLink) Send(kind, key string, body any) error {
	select {
	case <-m.dead:
		return supervisor.ErrClosed
	default:
		return m.Link.Send(kind, key, body)
	}
}

// mortalHost is a host for one director. A dead director cannot change it any more.
type mortalHost struct {
	*applytest.Host
	dead <-chan struct{}
}

func (h *mortalHost) alive() bool {
	select {
	case <-h.dead:
		return false
	default:
		return true
	}
}

func (h *mortalHost) ChangeAddresses(
	ctx context.Context, desired []netif.Address, with map[netif.Address]netif.Attributes, senders []string,
) (netif.AddressChange, error) {
	if !h.alive() {
		return nil, applytest.ErrTest
	}
	return h.Host.ChangeAddresses(ctx, desired, with, senders)
}

func (h *mortalHost) PrepareLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error) {
	if !h.alive() {
		return netif.VirtualLinkResult{}, applytest.ErrTest
	}
	return h.Host.PrepareLinks(ctx, desired)
}

func (h *mortalHost) RaiseLinks(ctx context.Context, desired []netif.VirtualLink) (netif.VirtualLinkResult, error) {
	if !h.alive() {
		return netif.VirtualLinkResult{}, applytest.ErrTest
	}
	return h.Host.RaiseLinks(ctx, desired)
}

// IPVS returns the IPVS table of the host. If the director is dead, reading it fails.
func (h *mortalHost) IPVS() apply.IPVS {
	if !h.alive() {
		none := applytest.NewHost()
		none.FakeTable.FailReads(applytest.ErrTest)
		return none.IPVS()
	}
	return h.Host.IPVS()
}

func (h *mortalHost) SetSysctls(desired []netif.Sysctl) error {
	if !h.alive() {
		return applytest.ErrTest
	}
	return h.Host.SetSysctls(desired)
}

func (h *mortalHost) ResetSockets(sockets []tcpconn.Socket) error {
	if !h.alive() {
		return applytest.ErrTest
	}
	return h.Host.ResetSockets(sockets)
}

func (h *mortalHost) Announce(targets map[arp.Target]arp.Schedule, again bool) {
	if h.alive() {
		h.Host.Announce(targets, again)
	}
}

func (h *mortalHost) RestoreSysctls() error {
	if !h.alive() {
		return applytest.ErrTest
	}
	return h.Host.RestoreSysctls()
}

// mortalPeers is one director's link to the others. A dead director sends nothing.
type mortalPeers struct {
	peermsg.Link
	dead <-chan struct{}
}

func (l mortalPeers) Send(paths []peermsg.Path, datagrams [][]byte) {
	select {
	case <-l.dead:
	default:
		l.Link.Send(paths, datagrams)
	}
}

func (l mortalPeers) SendBeacon(b peermsg.Beacon, ifname string, to netip.Addr) {
	select {
	case <-l.dead:
	default:
		l.Link.SendBeacon(b, ifname, to)
	}
}
