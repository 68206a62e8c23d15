package ipvsbench

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/snat"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

var (
	virtual = netip.MustParseAddrPort("198.51.100.1:80")
	server  = netip.MustParseAddrPort("10.0.0.11:8080")
	inside  = netip.MustParseAddr("10.0.0.1")
	webKey  = ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: virtual.Addr(), Port: virtual.Port()}
)

// way is a client, a director and a real server of a NAT service, for TCP and UDP. One thread plays the client and the
// server, so that the time of an exchange is processor time in the three network stacks.
type way struct {
	*testing.B
	client, director *testenv.Netns
	ipvs             *ipvsnl.Handle
	source           netip.Addr // that the server must see
	listener         net.Listener
	echo, flow       *net.UDPConn
}

// The values of the parameter replaceSource.
const (
	plainNAT  = false
	sourceNAT = true
)

func newWay(b *testing.B, replaceSource bool) *way {
	testenv.IPVS(b)
	w := &way{
		B:        b,
		client:   testenv.NewNetns(b),
		director: testenv.NewNetns(b),
		source:   netip.MustParseAddr("198.51.100.2"),
	}
	real := testenv.NewNetns(b)
	w.director.Connect(b, "front", w.client)
	w.director.Connect(b, "back", real)
	w.in(w.director, func() error { return w.setUpDirector(replaceSource) })
	w.in(real, w.setUpServer)
	w.in(w.client, w.setUpClient)
	b.Cleanup(func() {
		_ = errors.Join(w.listener.Close(), w.echo.Close(), w.flow.Close(), w.ipvs.Close())
	})
	w.in(w.client, w.connect) // waits for ARP
	return w
}

func (w *way) setUpDirector(replaceSource bool) (err error) {
	w.ipvs, err = ipvsnl.Open()
	if err != nil {
		return err
	}
	var table ipvsctl.Table
	var rules []snat.Rule
	for _, protocol := range []ipvsctl.Protocol{ipvsctl.TCP, ipvsctl.UDP} {
		table = append(table, ipvsctl.Service{
			Key:       ipvsctl.ServiceKey{Protocol: protocol, Address: virtual.Addr(), Port: virtual.Port()},
			Scheduler: "rr",
			Dests: []ipvsctl.Dest{{
				Key:     ipvsctl.DestKey{Address: server.Addr(), Port: server.Port()},
				Forward: ipvsctl.NAT,
				Weight:  1,
			}},
		})
		rules = append(rules, snat.Rule{
			Protocol:    uint8(protocol),
			From:        virtual.Addr(),
			To:          virtual.Addr(),
			Ports:       snat.Ports{From: 80, To: 80},
			Source:      inside,
			ServerPorts: []snat.Ports{{From: 8080, To: 8080}},
		})
	}
	if replaceSource {
		w.source = inside
		_, rulesErr := snat.Set(w.Context(), rules)
		sysctlErr := netif.WriteSysctl(netif.IPVSConntrack, "1")
		err = errors.Join(rulesErr, sysctlErr)
	}
	return errors.Join(
		err,
		w.load(table),
		netif.WriteSysctl("net/ipv4/ip_forward", "1"),
		testenv.SetUp("front", "198.51.100.1/24"),
		testenv.SetUp("back", "10.0.0.1/24"),
	)
}

func (w *way) setUpServer() (err error) {
	if err := testenv.SetUp("back", "10.0.0.11/24"); err != nil {
		return err
	}
	defaultRoute := &netlink.Route{Gw: inside.AsSlice()}
	if err := netlink.RouteAdd(defaultRoute); err != nil {
		return err
	}
	w.listener, err = net.Listen("tcp", server.String())
	if err != nil {
		return err
	}
	w.echo, err = net.ListenUDP("udp", net.UDPAddrFromAddrPort(server))
	return err
}

func (w *way) setUpClient() (err error) {
	if err := testenv.SetUp("front", "198.51.100.2/24"); err != nil {
		return err
	}
	w.flow, err = net.DialUDP("udp", nil, net.UDPAddrFromAddrPort(virtual))
	return err
}

// in calls do in a namespace. An error ends the benchmark.
func (w *way) in(ns *testenv.Netns, do func() error) {
	w.Helper()
	var err error
	ns.Do(w, func() { err = do() })
	testenv.Must(w, err)
}

func (w *way) load(table ipvsctl.Table) error {
	ownsAll := func(ipvsctl.ServiceKey) bool { return true }
	result, err := ipvsctl.NewReconciler(w.ipvs).Reconcile(w.Context(), table, ownsAll)
	return errors.Join(err, result.Err())
}

// connect opens a connection and resets it.
func (w *way) connect() error {
	conn, err := net.DialTimeout("tcp", virtual.String(), testenv.Patience)
	if err != nil {
		return err
	}
	accepted, err := w.listener.Accept()
	if err != nil {
		return err
	}
	remote := accepted.RemoteAddr().(*net.TCPAddr)
	from := remote.AddrPort().Addr().Unmap()
	if from != w.source {
		err = fmt.Errorf("the server sees %s, want %s", from, w.source)
	}
	lingerErr := conn.(*net.TCPConn).SetLinger(0) // Close then sends a reset
	return errors.Join(err, lingerErr, conn.Close(), accepted.Close())
}

// exchange sends a datagram of an open flow, and its answer.
func (w *way) exchange() error {
	var data [64]byte
	_, sendErr := w.flow.Write(data[:])
	_, from, receiveErr := w.echo.ReadFromUDPAddrPort(data[:])
	_, answerErr := w.echo.WriteToUDPAddrPort(data[:], from)
	_, readErr := w.flow.Read(data[:])
	return errors.Join(sendErr, receiveErr, answerErr, readErr)
}

// costs holds the durations of single connections and exchanges.
type costs struct{ connections, exchanges []time.Duration }

const rounds = 20

// round adds to a measurement.
func (w *way) round(c *costs) {
	measure := func(all *[]time.Duration, times int, do func() error) {
		w.in(w.client, func() error {
			for range times {
				began := time.Now()
				if err := do(); err != nil {
					return err
				}
				*all = append(*all, time.Since(began))
			}
			return nil
		})
	}
	measure(&c.connections, 20, w.connect)
	measure(&c.exchanges, 100, w.exchange)
}

// report reports the tenth percentiles, because other work on the machine only adds time.
func (c costs) report(b *testing.B, name string) {
	byUnit := map[string][]time.Duration{"connection": c.connections, "exchange": c.exchanges}
	for unit, all := range byUnit {
		slices.Sort(all)
		p10 := all[len(all)/10]
		b.ReportMetric(float64(p10.Microseconds()), name+"-µs/"+unit)
	}
}

// BenchmarkSourceNAT measures NAT and source NAT in alternating rounds.
func BenchmarkSourceNAT(b *testing.B) {
	plain := newWay(b, plainNAT)
	replacing := newWay(b, sourceNAT)
	var without, with costs
	for range rounds {
		plain.round(&without)
		replacing.round(&with)
	}
	without.report(b, "nat")
	with.report(b, "snat")
}

// BenchmarkConnectionTable measures NAT with an empty connection table and with 500,000 entries, for two numbers of
// buckets. It reloads the module ip_vs, so it runs only in the guest, while no other benchmark has services.
func BenchmarkConnectionTable(b *testing.B) {
	release, inGuest := guest.Inside()
	if !inGuest {
		b.Skip("reloads ip_vs, which only the guest may do")
	}
	for _, bits := range []int{20, 12} {
		parameter := fmt.Sprint("conn_tab_bits=", bits)
		b.Run(parameter, func(b *testing.B) {
			reloadIPVS(b, release, parameter)
			w := newWay(b, plainNAT)
			info, err := w.ipvs.Info(b.Context())
			if err != nil || info.ConnTableSize != 1<<bits {
				b.Fatalf("the table has %d buckets (%v)", info.ConnTableSize, err)
			}
			var empty, full costs
			for range rounds {
				w.round(&empty)
			}
			w.fill(500_000)
			for range rounds {
				w.round(&full)
			}
			empty.report(b, "empty")
			full.report(b, "full")
			testenv.Must(b, w.load(nil))
		})
	}
}

// reloadIPVS unloads ip_vs with its schedulers, and loads it with a parameter.
func reloadIPVS(b *testing.B, release, parameter string) {
	tryUnloading := func() (done bool) {
		loaded, err := filepath.Glob("/sys/module/ip_vs*")
		testenv.Must(b, err)
		for _, module := range slices.Backward(loaded) { // the schedulers first, because they use ip_vs
			_ = unix.DeleteModule(filepath.Base(module), unix.O_NONBLOCK) // fails until the namespaces of its users are gone
		}
		return len(loaded) == 0
	}
	testenv.Await(b, "ip_vs to be unloaded", tryUnloading)
	files, _ := filepath.Glob("/lib/modules/" + release + "/kernel/net/netfilter/ipvs/ip_vs.ko*")
	if len(files) == 0 {
		b.Fatal("the guest has no file of ip_vs")
	}
	file, err := os.Open(files[0])
	testenv.Must(b, err)
	defer func() { _ = file.Close() }()
	flags := unix.MODULE_INIT_COMPRESSED_FILE
	if strings.HasSuffix(file.Name(), ".ko") {
		flags = 0
	}
	testenv.Must(b, unix.FinitModule(int(file.Fd()), parameter, flags))
}

// fill adds established connections to the table. It sends them like the synchronisation daemon of another director,
// which is much faster than opening them.
func (w *way) fill(count uint32) {
	daemon := ipvsctl.SyncDaemon{Role: ipvsctl.SyncBackup, Interface: "front", ID: 1}.Canonical()
	setDaemons := func(daemons ...ipvsctl.SyncDaemon) {
		ownsAll := func(ipvsctl.SyncDaemon) bool { return true }
		result, err := ipvsctl.ReconcileSync(w.Context(), w.ipvs, daemons, ownsAll)
		testenv.Must(w, err)
		testenv.Must(w, errors.Join(result.Failed...))
	}
	setDaemons(daemon)
	defer setDaemons() // stops the daemon
	var conn *net.UDPConn
	w.in(w.client, func() (err error) {
		group := net.UDPAddrFromAddrPort(netip.AddrPortFrom(daemon.Group, daemon.Port))
		local := &net.UDPAddr{IP: w.source.AsSlice()}
		conn, err = net.DialUDP("udp", local, group)
		return err
	})
	defer func() { _ = conn.Close() }()
	const perMessage = 40
	const burst = 2000
	for n := uint32(0); n < count; {
		message := syncHeader(daemon.ID, perMessage)
		for range perMessage {
			n++
			message = appendSyncEntry(message, n)
		}
		_, err := conn.Write(message)
		testenv.Must(w, err)
		if n%burst == 0 { // more would overflow the daemon's socket
			awaitService(w.B, w.ipvs, webKey, func(s ipvsctl.LiveService) bool {
				return s.Dests[0].ActiveConns >= n
			})
		}
	}
}

// The sizes of the kernel's struct ip_vs_sync_mesg and struct ip_vs_sync_v4.
const (
	syncHeaderSize = 8
	syncEntrySize  = 36
)

// syncHeader returns the beginning of a message of a synchronisation daemon.
func syncHeader(id, entries uint8) []byte {
	const reserved = 0
	const version = 1
	size := syncHeaderSize + uint16(entries)*syncEntrySize
	header := []byte{reserved, id}
	header = binary.BigEndian.AppendUint16(header, size)
	return append(header, entries, version, reserved, reserved)
}

// appendSyncEntry appends the connection of the n-th client to such a message.
func appendSyncEntry(message []byte, n uint32) []byte {
	const (
		typeIPv4    = 0
		noFlags     = 0
		established = 1
		noMark      = 0
		lifetime    = 900              // seconds
		firstClient = 100<<24 | 64<<16 // 100.64.0.0
	)
	clientPort := uint16(1024 + n%60000)
	be := binary.BigEndian
	message = append(message, typeIPv4, unix.IPPROTO_TCP)
	message = be.AppendUint16(message, syncEntrySize)
	message = be.AppendUint32(message, noFlags)
	message = be.AppendUint16(message, established)
	message = be.AppendUint16(message, clientPort)
	message = be.AppendUint16(message, virtual.Port())
	message = be.AppendUint16(message, server.Port())
	message = be.AppendUint32(message, noMark)
	message = be.AppendUint32(message, lifetime)
	message = be.AppendUint32(message, firstClient+n)
	return slices.Concat(message, virtual.Addr().AsSlice(), server.Addr().AsSlice())
}
