package vrrpbench

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/net/ipv4"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// floodRate is the number of packets per second.
const floodRate = 100_000

// BenchmarkFlood floods a master of 20 virtual routers with adverts of unknown VRIDs, with
// malformed adverts of its own VRID, and with both.
func BenchmarkFlood(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	const routers = 20
	const interval = 100 * time.Millisecond
	for b.Loop() {
		for _, kind := range []string{"foreign", "malformed", "mixed"} {
			m := newMany(b, routers, 1, interval)
			h := m.flood(kind, "a/haldir.sock", func() *testenv.Process { return m.startHaldir(haldir, "a") })
			m = newMany(b, routers, 1, interval)
			const noSocket = ""
			k := m.flood(kind, noSocket, func() *testenv.Process { return m.startKeepalived(keepalived, "a") })
			name := fmt.Sprintf("flood, %s packets, %.0f a second", kind, h.rate)
			record(name+": lateness of adverts p50/p99.9/max", "ms", h.late, k.late, "on time")
			record(name+": CPU", "% of a core", fmt.Sprintf("%.1f", h.cpu), fmt.Sprintf("%.1f", k.cpu), "-")
			record(name+": memory before, after", "MB", h.memory, k.memory, "does not grow")
			record(name+": lines of log", "", fmt.Sprint(h.lines), fmt.Sprint(k.lines), "bounded")
			if h.dropped != "" {
				record(name+": dropped, by reason", "", h.dropped, "-", "each counted")
			}
		}
	}
}

type flooded struct {
	rate, cpu             float64
	late, memory, dropped string
	lines                 int
}

// flood measures one program. socket is the path of its API, or empty.
func (m *many) flood(kind, socket string, start func() *testenv.Process) (f flooded) {
	m.Helper()
	w := watchAdverts(m.B, m.b, m.links, m.interval)
	p := start()
	w.awaitAll(m.count)
	letRun(8 * time.Second)
	memoryBefore := p.PSS()
	linesBefore := m.logLines()
	cpuBefore := p.CPU()
	since := time.Now()
	w.reset()
	stop := m.send(m.packets(kind))
	letRun(span(10 * time.Second))
	took := time.Since(since)
	sent := stop()
	f.rate = float64(sent) / took.Seconds()
	used := p.CPU() - cpuBefore
	f.cpu = percentOfCore(used, took)
	f.late = lateness(w.late())
	f.memory = fmt.Sprintf("%.1f, %.1f", memoryBefore, p.PSS())
	f.lines = m.logLines() - linesBefore
	if socket != "" {
		f.dropped = m.dropped(filepath.Join(m.dir, socket))
	}
	p.Kill()
	return f
}

func (m *many) logLines() int {
	text, err := os.ReadFile(m.logPath("a"))
	if err != nil {
		m.Fatal(err)
	}
	return strings.Count(string(text), "\n")
}

// dropped returns how many packets the routers dropped for each reason. It checks that all routers
// are still master.
func (m *many) dropped(socket string) string {
	m.Helper()
	status, err := api.NewClient(socket).Status(context.Background())
	if err != nil {
		m.Fatal(err)
	}
	sum := map[string]uint64{}
	for _, r := range status.Routers {
		if r.State != vrrpstate.Master {
			m.Errorf("router %s is %s after the flood: %s", r.Name, r.State, r.Reason)
		}
		for reason, n := range r.Dropped {
			sum[reason] += n
		}
	}
	return strings.TrimPrefix(fmt.Sprint(sum), "map")
}

// packets returns the packets of a flood, which send repeats.
func (m *many) packets(kind string) [][]byte {
	m.Helper()
	source := netip.AddrFrom4([4]byte{10, 0, 0, 2})
	advert := func(vrid uint8) []byte {
		vip := netip.AddrFrom4([4]byte{10, 0, 1, vrid})
		p := vrrp.Packet{VRID: vrid, Priority: 250, Interval: m.interval, Addresses: []netip.Addr{vip}}
		b, err := p.Append(nil, source, vrrp.Group)
		if err != nil {
			m.Fatal(err)
		}
		return b
	}
	foreign := [][]byte{advert(101), advert(102), advert(255)}

	const ownVRID = 1
	wrongChecksum := advert(ownVRID)
	wrongChecksum[6] ^= 0xff
	tooShort := advert(ownVRID)
	tooShort = tooShort[:len(tooShort)-1]
	tooLong := append(advert(ownVRID), 0)
	wrongVersion := advert(ownVRID)
	wrongVersion[0] = 0x41
	wrongType := advert(ownVRID)
	wrongType[0] = 0x3f
	halfHeader := advert(ownVRID)[:4]
	malformed := [][]byte{wrongChecksum, tooShort, tooLong, wrongVersion, wrongType, halfHeader}
	switch kind {
	case "foreign":
		return foreign
	case "malformed":
		return malformed
	}
	return append(foreign, malformed...)
}

// send sends packets from node b at floodRate until stop is called, which returns their number.
func (m *many) send(packets [][]byte) (stop func() uint64) {
	m.Helper()
	var conn *ipv4.PacketConn
	m.b.Do(m.B, func() {
		c, err := net.ListenPacket("ip4:112", "10.0.0.2")
		if err != nil {
			m.Fatal(err)
		}
		conn = ipv4.NewPacketConn(c)
		link, err := net.InterfaceByName(linkName(0))
		if err == nil {
			err = conn.SetMulticastInterface(link)
		}
		if err == nil {
			err = conn.SetMulticastTTL(255)
		}
		if err == nil {
			err = conn.SetMulticastLoopback(false)
		}
		if err != nil {
			m.Error(err)
		}
	})
	const together = 200
	batch := make([]ipv4.Message, together)
	group := &net.IPAddr{IP: vrrp.Group.AsSlice()}
	for i := range batch {
		packet := packets[i%len(packets)]
		batch[i] = ipv4.Message{Buffers: [][]byte{packet}, Addr: group}
	}
	var sent atomic.Uint64
	ctx, cancel := context.WithCancel(context.Background())
	done := make(chan struct{})
	go func() {
		defer close(done)
		defer conn.Close()
		began := time.Now()
		for ctx.Err() == nil {
			// Send all packets that are due, as far as the machine can.
			due := time.Since(began).Seconds() * floodRate
			for float64(sent.Load()) < due && ctx.Err() == nil {
				n, err := conn.WriteBatch(batch, 0)
				if err != nil && ctx.Err() == nil {
					m.Error(err)
					return
				}
				sent.Add(uint64(n))
			}
			letRun(500 * time.Microsecond)
		}
	}()
	return func() uint64 {
		cancel()
		<-done
		return sent.Load()
	}
}
