package wire

import (
	"bytes"
	"encoding/binary"
	"net"
	"os"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/drill/report"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

// cable returns the names of two connected interfaces.
func cable(t *testing.T) (here, there string) {
	t.Helper()
	testenv.Root(t)
	here, there = "wire0", "wire1"
	attributes := netlink.NewLinkAttrs()
	attributes.Name = here
	if err := netlink.LinkAdd(&netlink.Veth{LinkAttrs: attributes, PeerName: there}); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if link, err := netlink.LinkByName(here); err == nil {
			_ = netlink.LinkDel(link)
		}
	})
	testenv.Must(t, testenv.SetUp(here))
	testenv.Must(t, testenv.SetUp(there))
	awaitRunning(t, here)
	awaitRunning(t, there)
	return here, there
}

// awaitRunning waits until an interface is running. Before that, the kernel drops all packets to send.
func awaitRunning(t *testing.T, name string) {
	t.Helper()
	testenv.Await(t, name+" to run", func() bool { return testenv.Running(name) })
}

func send(t *testing.T, name string, protocol uint16, b []byte) {
	t.Helper()
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		t.Fatal(err)
	}
	fd, err := unix.Socket(unix.AF_PACKET, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = unix.Close(fd) }()
	networkOrder := binary.BigEndian.AppendUint16(nil, protocol)
	to := &unix.SockaddrLinklayer{
		Protocol: binary.NativeEndian.Uint16(networkOrder),
		Ifindex:  ifi.Index,
		Halen:    6,
		Addr:     [8]byte{0xff, 0xff, 0xff, 0xff, 0xff, 0xff},
	}
	if err := unix.Sendto(fd, b, 0, to); err != nil {
		t.Fatal(err)
	}
}

func TestListenCapturesBothDirections(t *testing.T) {
	here, there := cable(t)
	before := time.Now()
	// The kernel passes a packet to the oldest socket last, so the listener has it when this one does.
	witness, err := open(here)
	testenv.Must(t, err)
	defer func() { _ = unix.Close(witness) }()
	stop, err := ListenAll([]Segment{segment(here)})
	testenv.Must(t, err)
	awaitArrival := func(sent []byte) {
		t.Helper()
		buffer := make([]byte, 256)
		testenv.Await(t, "a packet to arrive", func() bool {
			n, err := unix.Read(witness, buffer)
			return err == nil && bytes.Equal(buffer[:n], sent)
		})
	}
	send(t, there, rawip.EtherIPv4, make([]byte, 40)) // not VRRP
	send(t, there, rawip.EtherIPv4, advert(t, lvs1, 150))
	awaitArrival(advert(t, lvs1, 150))
	send(t, here, rawip.EtherIPv4, advert(t, lvs2, 100))
	send(t, here, rawip.EtherARP, gratuitous(mac2, vip))
	awaitArrival(gratuitous(mac2, vip))
	moments, err := stop()
	if err != nil {
		t.Fatal(err)
	}
	earliest := before.Add(-time.Second)
	latest := time.Now().Add(time.Second)
	var got []string
	for _, m := range moments {
		got = append(got, m.Node+" "+string(m.Kind))
		if m.At.Before(earliest) || m.At.After(latest) {
			t.Errorf("%+v is of another time", m)
		}
	}
	want := []string{"lvs1 advert", "lvs1 role", "lvs2 advert", "lvs1 role", "lvs2 announcement"}
	if len(got) != len(want) {
		t.Fatalf("heard %q, want %q", got, want)
	}
	for i := range want {
		if got[i] != want[i] {
			t.Errorf("heard %q, want %q", got, want)
		}
	}
	if moments[4].Kind != report.Announcement || moments[4].Subject != vip.String() {
		t.Errorf("the announcement is %+v", moments[4])
	}
}
