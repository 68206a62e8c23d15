package routed

import (
	"io"
	"net"
	"net/netip"
	"os/exec"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestRouterFollowsDirectors(t *testing.T) {
	testenv.IPVS(t)
	for _, d := range daemons {
		t.Run(d.name, func(t *testing.T) {
			s := newSite(t)
			config := func(h *host) string {
				// Port 81 has the long connections. The checks and the linger tolerate a slow machine.
				return s.example("dr-anycast.toml", `process = "bird" }]`, d.tracker(h)+", every = '5s' }]\nlinger = '8s'",
					`"203.0.113.10:80", "[2001:db8:a::10]:80"`, `"203.0.113.10:80-81", "[2001:db8:a::10]:80-81"`, `type = "tcp"`, `port = 80, every = "10s", timeout = "10s"`)
			}
			for _, h := range []*host{s.member("rs1", 11), s.member("rs2", 12)} {
				h.write("haldir.toml", config(h))
				h.command("realserver apply", 0)
				h.serve()
			}
			lvs1, lvs2, lvs3 := s.threeNodes(d, func(*host) {})
			for _, h := range []*host{lvs1, lvs2} {
				h.run(config(h))
				h.awaitVerdict("OK: " + h.name + " offers")
			}
			s.awaitRoutes(lvs1, lvs2)
			client, downloads := s.startRequests("tcp", 100*time.Millisecond), s.startDownloads(6)
			survives := func(what string, nodes ...*host) {
				t.Helper()
				s.awaitRoutes(nodes...)
				client.loseNone(what)
				downloads.goOn(what)
			}

			changes := lvs3.watchAddresses()
			lvs3.run(strings.Replace(config(lvs3), "port = 80,", "port = 82,", 1))
			lvs3.awaitVerdict("Withdrawn: lvs3 does not offer 203.0.113.10 and 2001:db8:a::10, because all real servers are down")
			if seen := changes(); len(seen) > 0 {
				t.Errorf("the node without real servers had addresses: %q", seen)
			}
			lvs3.write("haldir.toml", config(lvs3))
			lvs3.command("reload", 0)
			survives("an addition", lvs1, lvs2, lvs3)

			// The router learns of the withdrawal only later, so the node has to forward without the addresses.
			s.router.signal("bird", syscall.SIGSTOP)
			var draining sync.WaitGroup
			draining.Go(func() { lvs1.command("maintenance on", 0) })
			lvs1.awaitWithdrawal()
			client.loseNone("the linger")
			s.router.signal("bird", syscall.SIGCONT)
			draining.Wait()
			survives("a drain", lvs2, lvs3)

			changes = lvs2.watchAddresses()
			lvs2.upgrade()
			if survives("an upgrade", lvs2, lvs3); len(changes()) > 0 {
				t.Error("an upgrade has changed the addresses")
			}

			lvs3.signal("haldir", syscall.SIGTERM)
			lvs3.awaitEnd("haldir")
			survives("a stop", lvs2)
			lvs3.wantNoTraces("a stop")
			if links := lvs3.ip("link show"); strings.Contains(links, "haldir0") {
				t.Errorf("a stop has left the dummy:\n%s", links)
			}
		})
	}
}

// downloads are long connections of the client.
type downloads struct {
	*site
	conns []net.Conn
	read  []atomic.Int64 // bytes; negative after an error
}

// startDownloads opens so many connections to each address.
func (s *site) startDownloads(each int) *downloads {
	d := &downloads{site: s, read: make([]atomic.Int64, each*len(vips))}
	for i := range d.read {
		conn, err := s.dial("tcp", netip.AddrPortFrom(vips[i%len(vips)], 81))
		testenv.Must(s.T, err)
		s.Cleanup(func() { _ = conn.Close() })
		d.conns = append(d.conns, conn)
		go func() {
			for buffer := make([]byte, 4096); ; {
				n, err := conn.Read(buffer)
				if d.read[i].Add(int64(n)); err != nil {
					d.read[i].Store(-1)
					return
				}
			}
		}()
	}
	return d
}

// goOn checks that every connection still carries data. That needs the client's acknowledgements, which pass a director,
// once the data exceeds the first window of the server.
func (d *downloads) goOn(after string) {
	d.Helper()
	goals := make([]int64, len(d.read))
	for i := range goals {
		goals[i] = d.read[i].Load() + 12*512
	}
	for i, conn := range d.conns {
		testenv.Await(d.T, "data after "+after, func() bool { n := d.read[i].Load(); return n < 0 || n >= goals[i] })
		if d.read[i].Load() < 0 {
			d.Fatalf("%s broke the connection from %s", after, conn.LocalAddr())
		}
	}
}

// The router sends the packets of the client to one director, and its own errors to another one.
func TestErrorsReachRealServerThroughAnyDirector(t *testing.T) {
	testenv.IPVS(t)
	s := newSite(t)
	config, _, _ := strings.Cut(s.example("dr-anycast.toml", `track     = [{ process = "bird" }]`, "", `type = "tcp"`, `every = "10s", timeout = "10s"`), "[connection_sync]")
	const size = 20000
	for _, h := range []*host{s.member("rs1", 11), s.member("rs2", 12)} {
		h.write("haldir.toml", config)
		h.command("realserver apply", 0)
		var listener net.Listener
		var err error
		h.Do(t, func() { listener, err = net.Listen("tcp", ":80") })
		testenv.Must(t, err)
		t.Cleanup(func() { _ = listener.Close() })
		go func() {
			for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
				_, _ = conn.Write(make([]byte, size)) // a health check does not read it
				_ = conn.Close()
			}
		}()
	}
	for _, h := range []*host{s.member("lvs1", 2), s.member("lvs2", 3)} {
		h.run(config)
		h.awaitVerdict("OK")
	}
	s.router.ip("route add 203.0.113.10 via 192.0.2.3", "route add 2001:db8:a::10 via 2001:db8::3",
		"route add 203.0.113.10 via 192.0.2.2 table 7", "route add 2001:db8:a::10 via 2001:db8::2 table 7",
		"rule add from 198.51.100.7 lookup 7", "route add 198.51.100.7 dev wan mtu lock 1280", "route add 2001:db8:c::7 dev wan mtu lock 1280")
	if out, status := s.router.try(exec.Command(testenv.Program(t, "root", "ip"), "-6", "rule", "add", "from", "2001:db8:c::7", "lookup", "7")); status != 0 {
		t.Fatal(out)
	}
	for _, vip := range vips {
		conn, err := s.dial("tcp", netip.AddrPortFrom(vip, 80))
		testenv.Must(t, err)
		defer conn.Close()
		testenv.Must(t, conn.SetDeadline(time.Now().Add(testenv.Patience)))
		if n, err := io.Copy(io.Discard, conn); n != size {
			t.Errorf("%d of %d bytes from %s: %v", n, size, vip, err)
		}
	}
}
