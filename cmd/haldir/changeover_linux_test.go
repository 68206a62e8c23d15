package main

import (
	"bytes"
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/exec"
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

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// network is two nodes and a client on one network.
type network struct {
	*testing.T
	hosts   map[string]*testenv.Netns
	dir     string
	running map[string]*exec.Cmd // by node
	vip     netip.Addr
	stalls  *testenv.Stalls
	mayWait bool // see serveUntil
}

// peerOf maps each node of a network to the other one.
var peerOf = map[string]string{"lvs1": "lvs2", "lvs2": "lvs1"}

func newNetwork(t *testing.T, vip string) *network {
	s := &network{
		T:       t,
		hosts:   map[string]*testenv.Netns{},
		dir:     t.TempDir(),
		running: map[string]*exec.Cmd{},
		vip:     netip.MustParseAddr(vip),
		stalls:  new(testenv.Stalls),
	}
	s.stalls.Watch(t)
	t.Cleanup(func() {
		for name := range s.running {
			text, _ := os.ReadFile(filepath.Join(s.dir, name+".log"))
			if t.Failed() {
				t.Logf("%s:\n%s", name, text)
			}
		}
	})
	middle := testenv.NewNetns(t)
	must := func(err error) { testenv.Must(t, err) }
	var bridge *netlink.Bridge
	middle.Do(t, func() {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "middle"
		bridge = &netlink.Bridge{LinkAttrs: attrs}
		must(netlink.LinkAdd(bridge))
		must(netlink.LinkSetUp(bridge))
	})
	for i, name := range []string{"lvs1", "lvs2", "client"} {
		ns := testenv.NewNetns(t)
		s.hosts[name] = ns
		middle.Do(t, func() {
			attrs := netlink.NewLinkAttrs()
			attrs.Name = name
			veth := &netlink.Veth{LinkAttrs: attrs, PeerName: "eth0", PeerNamespace: netlink.NsFd(ns.Fd())}
			must(netlink.LinkAdd(veth))
			must(netlink.LinkSetMaster(veth, bridge))
			must(netlink.LinkSetUp(veth))
		})
		ns.Do(t, func() {
			address4 := fmt.Sprintf("192.0.2.%d/24", i+1)
			address6 := fmt.Sprintf("2001:db8::%d/64", i+1)
			must(testenv.SetUp("eth0", address4, address6))
		})
	}
	return s
}

// holds reports whether a node has the virtual address.
func (s *network) holds(node string) (held bool) {
	s.hosts[node].Do(s.T, func() {
		link, err := netlink.LinkByName("eth0")
		if err != nil {
			s.Error(err)
			return
		}
		list := testenv.List(s, func() ([]netlink.Addr, error) {
			return netlink.AddrList(link, netlink.FAMILY_ALL)
		})
		held = slices.ContainsFunc(list, func(a netlink.Addr) bool {
			return a.IP.Equal(s.vip.AsSlice())
		})
	})
	return held
}

// await waits until node has the address and other does not.
func (s *network) await(node, other string) {
	s.Helper()
	ticker := time.NewTicker(20 * time.Millisecond)
	defer ticker.Stop()
	over := time.After(2 * patience)
	for !s.holds(node) || s.holds(other) {
		select {
		case <-ticker.C:
		case <-over:
			s.Fatalf("%s: %v, %s: %v: want the address only on the first", node, s.holds(node), other, s.holds(other))
		}
	}
}

// begin replaces the daemon that runs on a node.
func (s *network) begin(node string, argv ...string) {
	s.Helper()
	if last := s.running[node]; last != nil {
		_ = last.Process.Signal(syscall.SIGTERM)
		_ = last.Wait()
	}
	log, err := os.OpenFile(filepath.Join(s.dir, node+".log"), os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		s.Fatal(err)
	}
	defer log.Close()
	cmd := exec.Command(argv[0], argv[1:]...)
	cmd.Env = append(os.Environ(), actVariable+"=1", "GORACE=atexit_sleep_ms=0")
	cmd.Stdout, cmd.Stderr = log, log
	s.hosts[node].Do(s.T, func() { err = cmd.Start() })
	if err != nil {
		s.Fatal(err)
	}
	if s.running[node] == nil {
		s.Cleanup(func() {
			_ = s.running[node].Process.Signal(syscall.SIGTERM)
			_ = s.running[node].Wait()
		})
	}
	s.running[node] = cmd
}

func (s *network) keepalived(node, config string) {
	s.Helper()
	file := s.write(node+".conf", config)
	s.begin(node, "keepalived", "--dont-fork", "--log-console", "--vrrp",
		"--use-file", file, "--pid", file+".pid", "--vrrp_pid", file+".vrrp.pid")
}

func (s *network) haldir(node, config string) {
	s.Helper()
	run := filepath.Join(s.dir, node)
	s.begin(node, "/proc/self/exe", "run", "-c", s.write(node+".toml", config), "--node", node,
		"--run-dir", run, "--state-dir", run+"-state", "--uptime", "1h")
	testenv.Await(s.T, "haldir on "+node, func() bool {
		_, err := os.Stat(filepath.Join(run, api.SocketName))
		return err == nil
	})
}

// reload writes the configuration of a node and reloads it.
func (s *network) reload(node, config string) {
	s.Helper()
	s.write(node+".toml", config)
	var out bytes.Buffer
	status := run([]string{"reload", "--run-dir", filepath.Join(s.dir, node)}, &out, &out)
	if status != exitDone {
		s.Fatalf("haldir reload: status %d: %s", status, &out)
	}
}

func (s *network) write(name, text string) string {
	s.Helper()
	path := filepath.Join(s.dir, name)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	return path
}

// ask pings the address every 10 ms until the returned function is called, which returns the longest
// time without an answer. It does not count the time for which the machine stalled.
func (s *network) ask() func() time.Duration {
	const every = 10 * time.Millisecond
	const sequenceNumbers = 1 << 16
	family := "ip4:icmp"
	wildcard := "0.0.0.0"
	protocol := syscall.IPPROTO_ICMP
	var request, reply icmp.Type = ipv4.ICMPTypeEcho, ipv4.ICMPTypeEchoReply
	if s.vip.Is6() {
		family = "ip6:ipv6-icmp"
		wildcard = "::"
		protocol = syscall.IPPROTO_ICMPV6
		request = ipv6.ICMPTypeEchoRequest
		reply = ipv6.ICMPTypeEchoReply
	}
	var conn *icmp.PacketConn
	var err error
	s.hosts["client"].Do(s.T, func() { conn, err = icmp.ListenPacket(family, wildcard) })
	if err != nil {
		s.Fatal(err)
	}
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
			if m, err := icmp.ParseMessage(protocol, buffer[:n]); err == nil && m.Type == reply {
				if echo, ok := m.Body.(*icmp.Echo); ok {
					got[echo.Seq] = true
				}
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
			message := icmp.Message{Type: request, Body: &icmp.Echo{ID: 7, Seq: n % sequenceNumbers}}
			packet, _ := message.Marshal(nil)
			times = append(times, time.Now())
			_, _ = conn.WriteTo(packet, &net.IPAddr{IP: s.vip.AsSlice()}) // a refused packet counts as unanswered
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
		most := time.Duration(0)
		since := time.Time{}
		for n, at := range times {
			if since.IsZero() {
				since = at
			}
			gap := at.Sub(since) - s.stalls.Within(since, at)
			most = max(most, gap)
			if got[n] {
				since = time.Time{}
			}
		}
		return most
	}
}

// TestChangingOver takes a pair from keepalived to haldir and back, by the steps of
// docs/keepalived.md, while a client asks for the address.
func TestChangingOver(t *testing.T) {
	testenv.Root(t)
	testenv.Long(t)
	if _, err := exec.LookPath("keepalived"); err != nil {
		testenv.Lacks(t, "keepalived", err)
	}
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
			s := newNetwork(t, address)
			conf := func(state, priority, own, peer string) string {
				more := strings.NewReplacer("OWN", own, "PEER", peer).Replace(test.more)
				values := strings.NewReplacer("STATE", state, "PRIORITY", priority, "ADDRESS", test.address, "MORE", more)
				return values.Replace(file)
			}
			first := conf("MASTER", "150", "192.0.2.1", "192.0.2.2")
			second := conf("BACKUP", "100", "192.0.2.2", "192.0.2.1")
			s.keepalived("lvs1", first)
			s.keepalived("lvs2", second)
			s.await("lvs1", "lvs2")

			var imported, report bytes.Buffer
			args := []string{
				"import", "keepalived",
				"lvs1=" + filepath.Join(s.dir, "lvs1.conf"),
				"lvs2=" + filepath.Join(s.dir, "lvs2.conf"),
			}
			if status := run(args, &imported, &report); status != exitDone {
				t.Fatalf("haldir import: status %d: %s", status, &report)
			}
			config := imported.String()
			higher := strings.Replace(config, "lvs2 = 100", "lvs2 = 200", 1)

			steps := []struct {
				what string
				do   func()
				to   string
			}{
				{"haldir on the backup", func() { s.haldir("lvs2", config) }, "lvs1"},
				{"it takes over from keepalived", func() { s.reload("lvs2", higher) }, "lvs2"},
				{"haldir on the former master", func() { s.haldir("lvs1", higher) }, "lvs2"},
				{"the priorities as they were", func() {
					s.reload("lvs2", config)
					s.reload("lvs1", config)
				}, "lvs1"},
				{"back: keepalived on the backup", func() {
					s.keepalived("lvs2", strings.Replace(second, "100\n", "200\n", 1))
				}, "lvs2"},
				{"back: keepalived on the former master", func() { s.keepalived("lvs1", first) }, "lvs2"},
			}
			for _, step := range steps {
				changeOver(t, step.what, step.do, map[*network]string{s: step.to})
			}
		})
	}
}

// TestChangingOverCrosswise repeats the steps on a pair in which each node is master of one address.
func TestChangingOverCrosswise(t *testing.T) {
	testenv.Root(t)
	testenv.Long(t)
	testenv.Program(t, "keepalived", "keepalived")
	s := newNetwork(t, "192.0.2.100")
	second := *s // the same network, with the other address
	second.vip = netip.MustParseAddr("192.0.2.101")
	conf := func(one, two string) string {
		const file = `vrrp_instance VI_ID {
	interface eth0
	virtual_router_id ID
	priority PRIORITY
	virtual_ipaddress {
		ADDRESS/24
	}
}
`
		return strings.NewReplacer("ID", "51", "PRIORITY", one, "ADDRESS", "192.0.2.100").Replace(file) +
			strings.NewReplacer("ID", "52", "PRIORITY", two, "ADDRESS", "192.0.2.101").Replace(file)
	}
	first := conf("150", "100")
	other := conf("100", "150")
	s.keepalived("lvs1", first)
	s.keepalived("lvs2", other)
	s.await("lvs1", "lvs2")
	second.await("lvs2", "lvs1")

	var imported, report bytes.Buffer
	args := []string{
		"import", "keepalived",
		"lvs1=" + filepath.Join(s.dir, "lvs1.conf"),
		"lvs2=" + filepath.Join(s.dir, "lvs2.conf"),
	}
	if status := run(args, &imported, &report); status != exitDone {
		t.Fatalf("haldir import: status %d: %s", status, &report)
	}
	config := imported.String()
	higher := regexp.MustCompile(`lvs2 = \d+`).ReplaceAllString(config, "lvs2 = 250")
	reload := func(node, config string) func() {
		return func() {
			s.write(node+".conf", config)
			testenv.Must(t, s.running[node].Process.Signal(syscall.SIGHUP))
		}
	}
	steps := []struct {
		what        string
		do          func()
		first, then string // the masters of the two addresses
	}{
		{"all addresses to lvs1", reload("lvs1", conf("200", "200")), "lvs1", "lvs1"},
		{"haldir on the backup", func() { s.haldir("lvs2", config) }, "lvs1", "lvs1"},
		{"it takes over from keepalived", func() { s.reload("lvs2", higher) }, "lvs2", "lvs2"},
		{"haldir on the former master", func() { s.haldir("lvs1", higher) }, "lvs2", "lvs2"},
		{"the priorities as they were", func() {
			s.reload("lvs2", config)
			s.reload("lvs1", config)
		}, "lvs1", "lvs2"},
		{"back: all addresses to lvs1", func() {
			failover := []string{"failover", "--run-dir", filepath.Join(s.dir, "lvs2")}
			if status := run(failover, &report, &report); status != exitDone {
				t.Errorf("haldir failover: status %d: %s", status, &report)
			}
		}, "lvs1", "lvs1"},
		{"back: keepalived on the backup", func() { s.keepalived("lvs2", conf("250", "250")) }, "lvs2", "lvs2"},
		{"back: keepalived on the former master", func() { s.keepalived("lvs1", first) }, "lvs2", "lvs2"},
		{"back: the priorities as they were", reload("lvs2", other), "lvs1", "lvs2"},
	}
	for _, step := range steps {
		changeOver(t, step.what, step.do, map[*network]string{s: step.first, &second: step.then})
	}
}

// changeOver performs a step while a client pings the address of each network, and waits until the given nodes
// have these addresses.
func changeOver(t *testing.T, what string, do func(), to map[*network]string) {
	t.Helper()
	ends := map[*network]func() time.Duration{}
	for s := range to {
		ends[s] = s.ask()
	}
	do()
	for s, node := range to {
		s.settled(node, peerOf[node])
	}
	for s, end := range ends {
		gap := end()
		t.Logf("%s: %v without an answer from %v", what, gap, s.vip)
		// The takeover from a silent master takes longer.
		if gap > 400*time.Millisecond {
			t.Errorf("%s: the client was without an answer from %v for %v", what, s.vip, gap)
		}
	}
}

// settled waits until only node has had the address for so long that no backup takes over any more.
func (s *network) settled(node, other string) {
	s.Helper()
	for begun := time.Now(); time.Since(begun) < 4*time.Second; {
		if !s.holds(node) || s.holds(other) {
			s.await(node, other)
			begun = time.Now()
		}
		<-time.After(20 * time.Millisecond)
	}
}
