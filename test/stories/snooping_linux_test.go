package stories

import (
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netlink/nl"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/vrrp"
)

// membership is how long a snooping switch remembers a multicast listener at a port. It sends several
// queries in this time.
const membership = 3 * time.Second

// snoop turns on IGMP and MLD snooping: the switch queries for listeners, and sends the packets of a
// group only to their ports.
func (p *pair) snoop() {
	p.t.Helper()
	p.mustDo(p.Node(lab.Switch), func() error {
		// Set the intervals first, because they apply only to later queries.
		intervalsErr := setBridge(
			timing(nl.IFLA_BR_MCAST_MEMBERSHIP_INTVL, membership),
			timing(nl.IFLA_BR_MCAST_QUERY_INTVL, time.Second),
			timing(nl.IFLA_BR_MCAST_STARTUP_QUERY_INTVL, time.Second),
			timing(nl.IFLA_BR_MCAST_QUERY_RESPONSE_INTVL, 500*time.Millisecond),
		)
		on := []byte{1}
		snoopingErr := setBridge(
			nl.NewRtAttr(nl.IFLA_BR_MCAST_SNOOPING, on),
			nl.NewRtAttr(nl.IFLA_BR_MCAST_QUERIER, on),
		)
		return errors.Join(intervalsErr, snoopingErr)
	})
	p.await("the switch to send adverts only to listeners", p.checkAdvertsUnheard)
}

// timing returns a bridge parameter with a duration, in hundredths of a second.
func timing(kind int, d time.Duration) *nl.RtAttr {
	hundredths := uint64(d / (10 * time.Millisecond))
	return nl.NewRtAttr(kind, nl.Uint64Attr(hundredths))
}

// setBridge sets bridge parameters that package netlink does not support.
func setBridge(parameters ...*nl.RtAttr) error {
	link, err := netlink.LinkByName(lab.BridgeName)
	if err != nil {
		return err
	}
	request := nl.NewNetlinkRequest(unix.RTM_NEWLINK, unix.NLM_F_ACK)
	message := nl.NewIfInfomsg(unix.AF_UNSPEC)
	message.Index = int32(link.Attrs().Index)
	request.AddData(message)
	info := nl.NewRtAttr(unix.IFLA_LINKINFO, nil)
	info.AddRtAttr(nl.IFLA_INFO_KIND, nl.NonZeroTerminated("bridge"))
	data := info.AddRtAttr(nl.IFLA_INFO_DATA, nil)
	for _, parameter := range parameters {
		data.AddChild(parameter)
	}
	request.AddData(info)
	_, err = request.Execute(unix.NETLINK_ROUTE, 0)
	return err
}

// checkAdvertsUnheard returns an error if the router receives adverts over IPv6, although it has not joined their
// group. Switches flood adverts over IPv4, like all packets to 224.0.0.0/24 (RFC 4541, section 2.1.2).
func (p *pair) checkAdvertsUnheard(context.Context) error {
	var conn *packet.Conn
	err := p.Node(lab.Router).Do(func() error {
		ifi, err := net.InterfaceByName(lab.Interface)
		if err != nil {
			return err
		}
		adverts, err := bpf.Assemble([]bpf.Instruction{
			bpf.LoadAbsolute{Off: 6, Size: 1}, // the next header
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: vrrp.Protocol, SkipFalse: 1},
			bpf.RetConstant{Val: 2048},
			bpf.RetConstant{Val: 0},
		})
		if err != nil {
			return err
		}
		conn, err = packet.Listen(ifi, packet.Datagram, unix.ETH_P_IPV6, &packet.Config{Filter: adverts})
		return err
	})
	if err != nil {
		return err
	}
	defer conn.Close()
	deadline := time.Now().Add(5 * p.Spec.Lab.Interval)
	if err := conn.SetReadDeadline(deadline); err != nil {
		return err
	}
	_, _, err = conn.ReadFrom(make([]byte, 2048))
	if errors.Is(err, os.ErrDeadlineExceeded) {
		return nil
	}
	return fmt.Errorf("the router receives them: %w", err)
}

// forgetVIPs makes the router resolve the virtual addresses again, without losing a packet.
func (p *pair) forgetVIPs() {
	p.t.Helper()
	links := p.Node(lab.Router).NS.Links
	link, err := links.LinkByName(lab.Interface)
	p.must(err)
	for _, vip := range p.Spec.VIPs() {
		unresolved := &netlink.Neigh{
			LinkIndex: link.Attrs().Index,
			IP:        vip.AsSlice(),
			State:     netlink.NUD_NONE,
		}
		p.must(links.NeighSet(unresolved))
	}
}

// A snooping switch must forward adverts and neighbour solicitations for the virtual address to the
// directors, before and after a handover.
func TestVirtualMACBehindASwitchThatSnoops(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.VMAC = true
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	p.awaitVirtualMACLinks(p.d1, p.d2)
	p.snoop()
	master, backup := p.d1, p.d2
	for _, move := range []bool{false, true, true} {
		if move {
			result := p.requestFailover(master)
			if !result.Done {
				t.Fatalf("handover: %+v", result)
			}
			master, backup = backup, master
		}
		p.awaitVirtualMACLinks(master, backup)
		before := map[*lab.Node]time.Time{
			master: p.awaitState(master, "master").Since,
			backup: p.awaitState(backup, "backup").Since,
		}
		moved := time.Now()
		p.await("the switch to forget listeners of before the handover", func(context.Context) error {
			if time.Since(moved) < membership {
				return errors.New("it may remember them")
			}
			return nil
		})
		p.forgetVIPs()
		p.awaitSteady()
		p.expectVirtualMACs()
		for n, since := range before {
			r := p.awaitRouter(n, "to answer", anyStatus)
			if !r.Since.Equal(since) {
				t.Errorf("%s is %s since %v (%s), want no change since %v", n.Name, r.State, r.Since, r.Reason, since)
			}
		}
	}
	p.must(p.checkAdvertsUnheard(t.Context()))
	reports := p.stopClient()
	for _, stream := range spec.Streams() {
		p.expectNoLoss(reports, stream, "test")
	}
}
