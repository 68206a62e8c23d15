package stories

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/mdlayher/packet"
	"github.com/vishvananda/netlink"
	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// The virtual router's MAC addresses and interfaces (RFC 9568, section 7.3).
var (
	vmac4 = net.HardwareAddr{0x00, 0x00, 0x5e, 0x00, 0x01, 51}
	vmac6 = net.HardwareAddr{0x00, 0x00, 0x5e, 0x00, 0x02, 51}
	vmacs = []net.HardwareAddr{vmac4, vmac6} // in the order of the virtual addresses
)

// vframe is a frame that the switch received from a virtual MAC address.
type vframe struct {
	at       time.Time
	mac      string
	what     string
	announce bool // gratuitous ARP or unsolicited neighbour advertisement
	itself   bool // sent to its own source address: an answer to another master
}

// tap records the frames that the switch receives from virtual MAC addresses at a port.
type tap struct {
	conn  *packet.Conn
	ended chan struct{}

	mu     sync.Mutex
	frames []vframe
}

func (p *pair) tap(n *lab.Node) *tap {
	p.t.Helper()
	tp := &tap{ended: make(chan struct{})}
	p.mustDo(p.Node(lab.Switch), func() error {
		ifi, err := net.InterfaceByName(n.Name)
		if err != nil {
			return err
		}
		// Drop frames that the switch sends.
		incoming, err := bpf.Assemble([]bpf.Instruction{
			bpf.LoadExtension{Num: bpf.ExtType},
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: unix.PACKET_OUTGOING, SkipTrue: 1},
			bpf.RetConstant{Val: 2048},
			bpf.RetConstant{Val: 0},
		})
		if err != nil {
			return err
		}
		tp.conn, err = packet.Listen(ifi, packet.Raw, unix.ETH_P_ALL, &packet.Config{Filter: incoming})
		return err
	})
	raw, err := tp.conn.SyscallConn()
	p.must(err)
	var optionErr error
	err = raw.Control(func(fd uintptr) {
		optionErr = unix.SetsockoptInt(int(fd), unix.SOL_SOCKET, unix.SO_TIMESTAMPNS, 1)
	})
	p.must(err)
	p.must(optionErr)
	go func() {
		defer close(tp.ended)
		tp.listen(raw)
	}()
	p.t.Cleanup(func() {
		_ = tp.conn.Close()
		<-tp.ended
	})
	return tp
}

func (tp *tap) listen(raw syscall.RawConn) {
	var b, control [2048]byte
	for {
		var n, controls int
		var err error
		closed := raw.Read(func(fd uintptr) bool {
			n, controls, _, _, err = unix.Recvmsg(int(fd), b[:], control[:], 0)
			return !errors.Is(err, unix.EAGAIN)
		})
		if closed != nil || err != nil {
			return
		}
		if f, ok := parseVirtual(b[:n]); ok {
			f.at = arrival(control[:controls])
			tp.mu.Lock()
			tp.frames = append(tp.frames, f)
			tp.mu.Unlock()
		}
	}
}

// arrival returns the kernel's timestamp of a frame. On a busy machine the frame may be read much later.
func arrival(control []byte) time.Time {
	messages, _ := unix.ParseSocketControlMessage(control)
	for _, m := range messages {
		if m.Header.Type == unix.SO_TIMESTAMPNS && len(m.Data) >= 16 {
			seconds := binary.NativeEndian.Uint64(m.Data)
			nanoseconds := binary.NativeEndian.Uint64(m.Data[8:])
			return time.Unix(int64(seconds), int64(nanoseconds))
		}
	}
	return time.Time{}
}

func (tp *tap) take() []vframe {
	tp.mu.Lock()
	defer tp.mu.Unlock()
	frames := tp.frames
	tp.frames = nil
	return frames
}

// parseVirtual describes an Ethernet frame. It returns false unless the frame comes from a virtual MAC address.
func parseVirtual(b []byte) (vframe, bool) {
	const (
		shortestFrame = 42 // ARP

		offsetEtherType    = 12
		offsetNextHeader   = 20
		offsetARPOperation = 21 // its low byte
		offsetProtocol     = 23
		offsetICMPv6Type   = 54

		arpReply               = 2
		neighbourAdvertisement = 136
	)
	if len(b) < shortestFrame {
		return vframe{}, false
	}
	destination := net.HardwareAddr(b[:6])
	source := net.HardwareAddr(b[6:12])
	if !bytes.Equal(source, vmac4) && !bytes.Equal(source, vmac6) {
		return vframe{}, false
	}
	f := vframe{mac: source.String(), itself: bytes.Equal(destination, source)}
	toGroup := destination[0]&1 == 1
	hasICMPv6 := len(b) > offsetICMPv6Type && b[offsetNextHeader] == unix.IPPROTO_ICMPV6
	kind := binary.BigEndian.Uint16(b[offsetEtherType:])
	switch {
	case kind == unix.ETH_P_ARP:
		f.what = fmt.Sprintf("ARP operation %d", b[offsetARPOperation])
		f.announce = toGroup && b[offsetARPOperation] == arpReply
	case kind == unix.ETH_P_IP:
		f.what = fmt.Sprintf("IPv4 protocol %d", b[offsetProtocol])
	case kind == unix.ETH_P_IPV6 && hasICMPv6:
		f.what = fmt.Sprintf("ICMPv6 type %d", b[offsetICMPv6Type])
		f.announce = toGroup && b[offsetICMPv6Type] == neighbourAdvertisement
	case kind == unix.ETH_P_IPV6:
		f.what = fmt.Sprintf("IPv6 next header %d", b[offsetNextHeader])
	default:
		f.what = fmt.Sprintf("Ethernet type %04x", kind)
	}
	return f, true
}

// portOf returns the port where the switch has learned a MAC address, or "".
func (p *pair) portOf(mac net.HardwareAddr) (string, error) {
	links := p.Node(lab.Switch).NS.Links
	entries, err := nldump.Whole(context.Background(), func() ([]netlink.Neigh, error) {
		return links.NeighList(0, unix.AF_BRIDGE)
	})
	if err != nil {
		return "", err
	}
	for _, e := range entries {
		learned := e.State&netlink.NUD_PERMANENT == 0
		if learned && bytes.Equal(e.HardwareAddr, mac) {
			link, err := links.LinkByIndex(e.LinkIndex)
			if err != nil {
				return "", err
			}
			return link.Attrs().Name, nil
		}
	}
	return "", nil
}

// awaitVirtualMACsAt waits until the switch has learned both virtual MAC addresses at the port of a node.
func (p *pair) awaitVirtualMACsAt(n *lab.Node) {
	p.t.Helper()
	p.await("the switch to have the virtual MAC addresses at "+n.Name, func(context.Context) error {
		for _, mac := range vmacs {
			if port, err := p.portOf(mac); err != nil || port != n.Name {
				return fmt.Errorf("%s is at %q: %w", mac, port, err)
			}
		}
		return nil
	})
}

// expectVirtualMACs checks that the router maps the virtual addresses to the virtual MAC addresses.
func (p *pair) expectVirtualMACs() {
	p.t.Helper()
	for i, vip := range p.Spec.VIPs() {
		want := vmacs[i].String()
		if got := p.neighbour(vip); got != want {
			p.t.Errorf("the router has %s at %q, want %s", vip, got, want)
		}
	}
}

// neighbour returns the router's neighbour entry of an address.
func (p *pair) neighbour(a netip.Addr) string {
	p.t.Helper()
	family := unix.AF_INET
	if a.Is6() {
		family = unix.AF_INET6
	}
	entries, err := nldump.Whole(context.Background(), func() ([]netlink.Neigh, error) {
		return p.Node(lab.Router).NS.Links.NeighList(0, family)
	})
	p.must(err)
	for _, e := range entries {
		if e.IP.Equal(a.AsSlice()) {
			return e.HardwareAddr.String()
		}
	}
	return ""
}

// TestVirtualMAC moves IPv4 and IPv6 addresses in many planned handovers and a crash. RFC 9568, 6.4.3: a
// master "MUST forward packets with a destination link-layer MAC address equal to the Virtual Router MAC
// address"; 6.4.2: a backup "MUST discard" them.
func TestVirtualMAC(t *testing.T) {
	spec := lab.DefaultSpec(lab.ForwardNone)
	spec.Lab.VMAC = true
	spec.Lab.IPv6 = true
	p := newPair(t, spec)
	p.awaitVirtualMACLinks(p.d1, p.d2)
	p.awaitVirtualMACsAt(p.d1)
	taps := map[*lab.Node]*tap{p.d1: p.tap(p.d1), p.d2: p.tap(p.d2)}
	const handovers = 10
	from := p.d1
	to := p.d2
	late := time.Duration(0)
	for range handovers {
		// Discard the frames from before this handover.
		taps[p.d1].take()
		taps[p.d2].take()
		result := p.requestFailover(from)
		if !result.Done {
			t.Fatalf("handover: %+v", result)
		}
		p.awaitServedBy(to.Name)
		p.awaitVirtualMACLinks(to, from)
		p.awaitVirtualMACsAt(to)
		ofNew, ofFormer := p.awaitAnnouncedLast(taps[to], taps[from])
		for _, f := range ofNew {
			if strings.HasPrefix(f.what, "ARP operation 1") {
				t.Errorf("%s sends ARP requests from the virtual MAC address", to.Name)
			}
		}
		for _, f := range ofFormer {
			first := announcementsOf(ofNew, f.mac)[0]
			late = max(late, f.at.Sub(first.at))
			if f.itself {
				t.Errorf("%s answers %s from the same MAC address: %s", from.Name, to.Name, f.what)
			}
		}
		p.expectVirtualMACs()
		from, to = to, from
	}
	t.Logf("the former master sent frames from the virtual MAC addresses for up to %v "+
		"after the first announcement of the new one", late)
	p.awaitSteady() // in this time the backup receives ARP requests and adverts
	for _, f := range taps[to].take() {
		t.Errorf("%s from %s of %s, which is backup", f.what, f.mac, to.Name)
	}
	report, err := p.arp.Stop()
	p.must(err)
	for _, o := range report.Owners {
		if !bytes.Equal(o.MAC, vmac4) {
			t.Errorf("%s claimed the address in %d answers and %d announcements, want only %s",
				o.MAC, o.Answers, o.Gratuitous, vmac4)
		}
	}

	// After a crash, the next start removes the interfaces and addresses that remained in the kernel.
	p.mark("crash")
	p.must(from.Crash())
	p.awaitState(to, "master")
	p.awaitVirtualMACsAt(to)
	p.mustFinish(from.Reboot)
	p.awaitVirtualMACLinks(p.d1, p.d2)
	p.awaitVirtualMACsAt(p.d1)
	p.stopDirector(p.d2)
	p.stopDirector(p.d1)
	for _, n := range []*lab.Node{p.d1, p.d2} {
		expectNoVirtualMAC(t, n)
	}
	reports := p.stopClient()
	for _, stream := range spec.Streams() {
		p.expectNoLoss(reports, stream, "test")
	}
}

// announcementsOf returns the frames that announce a MAC address.
func announcementsOf(frames []vframe, mac string) []vframe {
	return slicesx.Filter(frames, func(f vframe) bool {
		return f.announce && f.mac == mac
	})
}

// awaitAnnouncedLast waits until the new master has announced both virtual MAC addresses after the last frame of the
// former master. Each such frame makes switches learn the old port again. It returns the frames of both masters.
func (p *pair) awaitAnnouncedLast(successor, predecessor *tap) (ofNew, ofFormer []vframe) {
	p.t.Helper()
	p.await("the last announcement of the new master", func(context.Context) error {
		ofFormer = append(ofFormer, predecessor.take()...)
		ofNew = append(ofNew, successor.take()...)
		for _, mac := range []string{vmac4.String(), vmac6.String()} {
			announcements := announcementsOf(ofNew, mac)
			if len(announcements) == 0 {
				return fmt.Errorf("it has not announced %s", mac)
			}
			last := announcements[len(announcements)-1]
			for _, f := range ofFormer {
				if f.mac == mac && f.at.After(last.at) {
					return fmt.Errorf("the former master sent %s from %s %v later", f.what, mac, f.at.Sub(last.at))
				}
			}
		}
		return nil
	})
	return ofNew, ofFormer
}

// awaitVirtualMACLinks waits until the virtual MAC interfaces are up on the master and down on the backup, and neither
// reports a problem.
func (p *pair) awaitVirtualMACLinks(master, backup *lab.Node) {
	p.t.Helper()
	for n, want := range map[*lab.Node]vrrpstate.State{master: "master", backup: "backup"} {
		wantUp := want == vrrpstate.Master
		p.await(n.Name+" to be "+string(want), func(ctx context.Context) error {
			status, err := n.Status(ctx)
			if err != nil {
				return err
			}
			var errs []error
			for i, r := range status.Routers {
				m := r.VirtualMAC
				rightMAC := m != nil && m.MAC == vmacs[i].String()
				rightLink := m != nil && m.Up != nil && *m.Up == wantUp
				if r.State != want || !rightMAC || !rightLink {
					errs = append(errs, fmt.Errorf("%s: %s, virtual MAC %+v", r.Name, r.State, m))
				}
			}
			if len(status.Problems) > 0 || len(status.Unknown) > 0 {
				errs = append(errs, fmt.Errorf("problems %q, unknown %q", status.Problems, status.Unknown))
			}
			return errors.Join(errs...)
		})
	}
}

// expectNoVirtualMAC checks that a node has no interfaces and kernel parameters for virtual MAC addresses left.
func expectNoVirtualMAC(t *testing.T, n *lab.Node) {
	t.Helper()
	links, err := nldump.Whole(t.Context(), n.NS.Links.LinkList)
	if err != nil {
		t.Fatal(err)
	}
	for _, l := range links {
		if l.Type() == "macvlan" {
			t.Errorf("%s still has %s", n.Name, l.Attrs().Name)
		}
	}
	err = n.Do(func() error {
		for _, name := range []string{"arp_ignore", "arp_announce"} {
			value, err := os.ReadFile("/proc/sys/net/ipv4/conf/" + lab.Interface + "/" + name)
			if err != nil {
				return err
			}
			if got := strings.TrimSpace(string(value)); got != "0" {
				t.Errorf("%s: %s is %s, want the original 0", n.Name, name, got)
			}
		}
		return nil
	})
	if err != nil {
		t.Error(err)
	}
}
