package e2e

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/vishvananda/netlink"
	"golang.org/x/net/icmp"
	"golang.org/x/net/ipv4"
	"golang.org/x/net/ipv6"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// network is two nodes and a client on one network.
type network struct {
	*testsite.Site
	hosts   map[string]*testsite.Host
	dir     string                      // all hosts see it
	running map[string]*testsite.Daemon // by node
	vip     netip.Addr
	stalls  *testenv.Stalls
	mayWait bool // see serveUntil
}

// peerOf maps each node of a network to the other one.
var peerOf = map[string]string{"lvs1": "lvs2", "lvs2": "lvs1"}

// newSite returns a site on which a program is haldir. That may be the test binary.
func newSite(t *testing.T, program string) *testsite.Site {
	return testsite.NewWith(t, program, actVariable+"=1")
}

func newNetwork(t *testing.T, vip string) *network {
	self, err := os.Executable()
	testenv.Must(t, err)
	lan := &network{
		Site:    newSite(t, self),
		hosts:   map[string]*testsite.Host{},
		dir:     t.TempDir(),
		running: map[string]*testsite.Daemon{},
		vip:     netip.MustParseAddr(vip),
		stalls:  new(testenv.Stalls),
	}
	lan.stalls.WatchThread(t)
	for i, name := range []string{"lvs1", "lvs2", "client"} {
		address4 := fmt.Sprintf("192.0.2.%d/24", i+1)
		address6 := fmt.Sprintf("2001:db8::%d/64", i+1)
		lan.hosts[name] = lan.Host(name).Plug("eth0", "lan", address4, address6)
	}
	return lan
}

// holds reports whether a node has the virtual address.
func (lan *network) holds(node string) (held bool) {
	lan.hosts[node].Do(func() error {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			return err
		}
		list := testenv.List(lan, func() ([]netlink.Addr, error) {
			return netlink.AddrList(link, netlink.FAMILY_ALL)
		})
		held = slices.ContainsFunc(list, func(a netlink.Addr) bool {
			return a.IP.Equal(lan.vip.AsSlice())
		})
		return nil
	})
	return held
}

// holdsAlone reports whether node has the virtual address and other does not.
func (lan *network) holdsAlone(node, other string) bool {
	return lan.holds(node) && !lan.holds(other)
}

// awaitHolder waits until node has the address and other does not.
func (lan *network) awaitHolder(node, other string) {
	lan.Helper()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	over := time.After(2 * patience)
	for !lan.holdsAlone(node, other) {
		select {
		case <-ticker.C:
		case <-over:
			lan.Fatalf("%s: %v, %s: %v: want the address only on the first",
				node, lan.holds(node), other, lan.holds(other))
		}
	}
}

// replaceDaemon replaces the daemon that runs on a node.
func (lan *network) replaceDaemon(node, command string) {
	lan.Helper()
	if last := lan.running[node]; last != nil {
		testenv.Must(lan, last.Stop())
	}
	lan.running[node] = lan.hosts[node].Start(command)
}

func (lan *network) startKeepalived(node, config string) {
	lan.Helper()
	file := lan.write(node+".conf", config)
	lan.replaceDaemon(node, "keepalived --dont-fork --log-console --no-syslog --vrrp --use-file "+file)
	lan.Await("keepalived on "+node, func() (string, bool) {
		log := strings.Join(lan.running[node].Log(), "\n")
		return log, entering.MatchString(log)
	})
}

func (lan *network) startHaldir(node, config string) {
	lan.Helper()
	h := lan.hosts[node]
	h.Write(testsite.ConfigPath, config, 0o600)
	lan.replaceDaemon(node, "haldir run --uptime 1h")
	testenv.Await(lan, "haldir on "+node, func() bool {
		_, err := h.API().Status(lan.Context())
		return err == nil
	})
}

// reload writes the configuration of a node and reloads it.
func (lan *network) reload(node, config string) {
	lan.Helper()
	lan.hosts[node].Write(testsite.ConfigPath, config, 0o600)
	lan.hosts[node].Run("haldir reload")
}

// dial opens a TCP connection from the client.
func (lan *network) dial(address string) (net.Conn, error) {
	return lan.hosts["client"].Dial(net.Dialer{Timeout: patience}, "tcp", address)
}

func (lan *network) write(name, text string) string {
	lan.Helper()
	path := filepath.Join(lan.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		lan.Fatal(err)
	}
	return path
}

// startPings pings the address every 10 ms until the returned function is called, which returns the longest
// time without an answer. It does not count the time for which the machine stalled.
func (lan *network) startPings() func() time.Duration {
	const every = 10 * time.Millisecond
	const sequenceNumbers = 1 << 16
	family := "ip4:icmp"
	wildcard := "0.0.0.0"
	protocol := syscall.IPPROTO_ICMP
	var request, reply icmp.Type = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply
	if lan.vip.Is6() {
		family = "ip6:ipv6-icmp"
		wildcard = "::"
		protocol = syscall.IPPROTO_ICMPV6
		request = ipv6.ICMPTypeEchoRequest
		reply = ipv6.ICMPTypeEchoReply
	}
	var conn *icmp.PacketConn
	lan.hosts["client"].Do(func() (err error) {
		conn, err = icmp.ListenPacket(family, wildcard)
		return err
	})
	answered := make(chan []bool)
	go func() {
		got := make([]bool, sequenceNumbers)
		buffer := make([]byte, 1500)
		for {
			n, _, err := conn.ReadFrom(buffer)
			if err != nil {
				answered <- got
				return
			}
			m, err := icmp.ParseMessage(protocol, buffer[:n])
			if err != nil || m.Type != reply {
				continue
			}
			if echo, ok := m.Body.(*icmp.Echo); ok {
				got[echo.Seq] = true
			}
		}
	}()
	stop := make(chan struct{})
	sent := make(chan []time.Time)
	go func() {
		var times []time.Time
		ticker := time.NewTicker(every)
		defer ticker.Stop()
		for n := 0; ; n++ {
			echo := &icmp.Echo{ID: 7, Seq: n % sequenceNumbers}
			message := icmp.Message{Type: request, Body: echo}
			packet, _ := message.Marshal(nil)
			times = append(times, time.Now())
			_, _ = conn.WriteTo(packet, &net.IPAddr{IP: lan.vip.AsSlice()}) // a refused packet counts as unanswered
			select {
			case <-ticker.C:
			case <-stop:
				sent <- times[:n]
				return
			}
		}
	}()
	return func() time.Duration {
		close(stop)
		times := <-sent
		<-time.After(500 * time.Millisecond) // wait for the last answers
		_ = conn.Close()
		got := <-answered
		return lan.longestGap(times, got)
	}
}

// longestGap returns the longest time without an answer, less the stalls of the machine. The index of both lists is
// the sequence number of a ping.
func (lan *network) longestGap(sent []time.Time, answered []bool) time.Duration {
	var most time.Duration
	var since time.Time // of the first ping after the last answered one
	for n, at := range sent {
		if since.IsZero() {
			since = at
		}
		gap := at.Sub(since) - lan.stalls.Within(since, at)
		most = max(most, gap)
		if answered[n] {
			since = time.Time{}
		}
	}
	return most
}

// TestChangingOver takes a pair from keepalived to haldir and back, by the steps of
// docs/keepalived.md, while a client asks for the address.
func TestChangingOver(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "keepalived", "keepalived")
	const file = `vrrp_instance VI_1 {
	state STATE
	interface eth0
	virtual_router_id 51
	priority PRIORITY
	MORE
	virtual_ipaddress {
		ADDRESS
	}
}
`
	const password = "authentication {\n\t\tauth_type PASS\n\t\tauth_pass k3eps0ut\n\t}"
	const unicast = "unicast_src_ip OWN\n\tunicast_peer {\n\t\tPEER\n\t}"
	tests := []struct{ name, address, more string }{
		{"version 2, multicast", "192.0.2.100/24", password},
		{"version 2, unicast", "192.0.2.100/24", unicast},
		{"version 3, multicast", "192.0.2.100/24", "version 3"},
		{"version 3, unicast", "192.0.2.100/24", "version 3\n\t" + unicast},
		{"IPv6, multicast", "2001:db8::100/64", ""},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			t.Parallel()
			address, _, _ := strings.Cut(test.address, "/")
			lan := newNetwork(t, address)
			conf := func(state, priority, own, peer string) string {
				more := strings.NewReplacer("OWN", own, "PEER", peer).Replace(test.more)
				values := strings.NewReplacer("STATE", state, "PRIORITY", priority, "ADDRESS", test.address, "MORE", more)
				return values.Replace(file)
			}
			first := conf("MASTER", "150", "192.0.2.1", "192.0.2.2")
			second := conf("BACKUP", "100", "192.0.2.2", "192.0.2.1")
			lan.startKeepalived("lvs1", first)
			lan.startKeepalived("lvs2", second)
			lan.awaitHolder("lvs1", "lvs2")

			var imported, report bytes.Buffer
			args := []string{
				"import", "keepalived",
				"lvs1=" + filepath.Join(lan.dir, "lvs1.conf"),
				"lvs2=" + filepath.Join(lan.dir, "lvs2.conf"),
			}
			if status := run(args, &imported, &report); status != exitDone {
				t.Fatalf("haldir import: status %d: %s", status, &report)
			}
			config := imported.String()
			higher := strings.Replace(config, "lvs2 = 100", "lvs2 = 200", 1)
			secondHigher := strings.Replace(second, "100\n", "200\n", 1)

			steps := []struct {
				what string
				do   func()
				to   string
			}{
				{"haldir on the backup", func() { lan.startHaldir("lvs2", config) }, "lvs1"},
				{"it takes over from keepalived", func() { lan.reload("lvs2", higher) }, "lvs2"},
				{"haldir on the former master", func() { lan.startHaldir("lvs1", higher) }, "lvs2"},
				{"the priorities as they were", func() {
					lan.reload("lvs2", config)
					lan.reload("lvs1", config)
				}, "lvs1"},
				{"back: keepalived on the backup", func() { lan.startKeepalived("lvs2", secondHigher) }, "lvs2"},
				{"back: keepalived on the former master", func() { lan.startKeepalived("lvs1", first) }, "lvs2"},
			}
			for _, step := range steps {
				changeOver(t, step.what, step.do, map[*network]string{lan: step.to})
			}
		})
	}
}

// TestChangingOverCrosswise repeats the steps on a pair in which each node is master of one address.
func TestChangingOverCrosswise(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	testenv.Program(t, "keepalived", "keepalived")
	lan := newNetwork(t, "192.0.2.100")
	second := *lan // the same network, with the other address
	second.vip = netip.MustParseAddr("192.0.2.101")
	conf := func(priority51, priority52 string) string {
		const file = `vrrp_instance VI_ID {
	interface eth0
	virtual_router_id ID
	priority PRIORITY
	virtual_ipaddress {
		ADDRESS/24
	}
}
`
		router51 := strings.NewReplacer("ID", "51", "PRIORITY", priority51, "ADDRESS", "192.0.2.100")
		router52 := strings.NewReplacer("ID", "52", "PRIORITY", priority52, "ADDRESS", "192.0.2.101")
		return router51.Replace(file) + router52.Replace(file)
	}
	first := conf("150", "100")
	other := conf("100", "150")
	lan.startKeepalived("lvs1", first)
	lan.startKeepalived("lvs2", other)
	lan.awaitHolder("lvs1", "lvs2")
	second.awaitHolder("lvs2", "lvs1")

	var imported, report bytes.Buffer
	args := []string{
		"import", "keepalived",
		"lvs1=" + filepath.Join(lan.dir, "lvs1.conf"),
		"lvs2=" + filepath.Join(lan.dir, "lvs2.conf"),
	}
	if status := run(args, &imported, &report); status != exitDone {
		t.Fatalf("haldir import: status %d: %s", status, &report)
	}
	config := imported.String()
	higher := regexp.MustCompile(`lvs2 = \d+`).ReplaceAllString(config, "lvs2 = 250")
	reload := func(node, config string) func() {
		return func() {
			lan.write(node+".conf", config)
			lan.running[node].Signal(syscall.SIGHUP)
		}
	}
	steps := []struct {
		what        string
		do          func()
		first, then string // the masters of the two addresses
	}{
		{"all addresses to lvs1", reload("lvs1", conf("200", "200")), "lvs1", "lvs1"},
		{"haldir on the backup", func() { lan.startHaldir("lvs2", config) }, "lvs1", "lvs1"},
		{"it takes over from keepalived", func() { lan.reload("lvs2", higher) }, "lvs2", "lvs2"},
		{"haldir on the former master", func() { lan.startHaldir("lvs1", higher) }, "lvs2", "lvs2"},
		{"the priorities as they were", func() {
			lan.reload("lvs2", config)
			lan.reload("lvs1", config)
		}, "lvs1", "lvs2"},
		{"back: all addresses to lvs1", func() { lan.hosts["lvs2"].Run("haldir failover") }, "lvs1", "lvs1"},
		{"back: keepalived on the backup", func() { lan.startKeepalived("lvs2", conf("250", "250")) }, "lvs2", "lvs2"},
		{"back: keepalived on the former master", func() { lan.startKeepalived("lvs1", first) }, "lvs2", "lvs2"},
		{"back: the priorities as they were", reload("lvs2", other), "lvs1", "lvs2"},
	}
	for _, step := range steps {
		masters := map[*network]string{lan: step.first, &second: step.then}
		changeOver(t, step.what, step.do, masters)
	}
}

// changeOver performs a step while a client pings the address of each network, and waits until the given nodes
// have these addresses.
func changeOver(t *testing.T, what string, do func(), to map[*network]string) {
	t.Helper()
	ends := map[*network]func() time.Duration{}
	for lan := range to {
		ends[lan] = lan.startPings()
	}
	do()
	for lan, node := range to {
		lan.awaitSettled(node, peerOf[node])
	}
	for lan, end := range ends {
		gap := end()
		t.Logf("%s: %v without an answer from %v", what, gap, lan.vip)
		// The takeover from a silent master takes longer.
		if gap > 400*time.Millisecond {
			t.Errorf("%s: the client was without an answer from %v for %v", what, lan.vip, gap)
		}
	}
}

// awaitSettled waits until only node has had the address for so long that no backup takes over any more.
func (lan *network) awaitSettled(node, other string) {
	lan.Helper()
	begun := time.Now()
	for time.Since(begun) < 4*time.Second {
		if !lan.holdsAlone(node, other) {
			lan.awaitHolder(node, other)
			begun = time.Now()
		}
		<-time.After(20 * time.Millisecond)
	}
}
