package firewall

import (
	"net"
	"os/exec"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// site is a machine with a real firewall, and its neighbour.
type site struct {
	*testing.T
	*testenv.Machine
	neighbour *testenv.Netns
}

func newSite(t *testing.T, folders ...string) site {
	s := site{
		T:         t,
		Machine:   testenv.NewMachine(t, testenv.NewNetns(t), folders...),
		neighbour: testenv.NewNetns(t),
	}
	s.Connect(t, "eth0", s.neighbour)
	s.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.2/24")) })
	s.neighbour.Do(t, func() { testenv.Must(t, testenv.SetUp("eth0", "192.0.2.50/24")) })
	return s
}

func (s site) run(script string) {
	s.Helper()
	s.Machine.Run(s.T, script)
}

// flow is a kind of packets from the neighbour.
type flow struct{ network, address string }

var (
	adverts   = []flow{{"ip4:112", "192.0.2.2"}}
	messages  = []flow{{"udp", "192.0.2.2:9513"}, {"tcp", "192.0.2.2:9513"}}
	directors = slices.Concat(adverts, messages)
	metrics   = []flow{{"tcp", "192.0.2.2:9512"}}
)

// passTimeout is the time after which a packet counts as dropped.
const passTimeout = 200 * time.Millisecond

// passes reports whether a packet passes the firewall.
func (s site) passes(f flow) bool {
	if f.network == "tcp" {
		return s.connectionPasses(f)
	}
	return s.datagramPasses(f)
}

func (s site) dialFromNeighbour(f flow) (conn net.Conn, err error) {
	s.neighbour.Do(s.T, func() { conn, err = net.DialTimeout(f.network, f.address, passTimeout) })
	return conn, err
}

func (s site) connectionPasses(f flow) bool {
	var listener net.Listener
	var err error
	s.Do(s.T, func() { listener, err = net.Listen(f.network, f.address) })
	testenv.Must(s, err)

	sender, err := s.dialFromNeighbour(f)
	connected := err == nil
	if connected {
		defer sender.Close()
	}
	testenv.Must(s, listener.Close())
	return connected
}

func (s site) datagramPasses(f flow) bool {
	var receiver net.PacketConn
	var err error
	s.Do(s.T, func() { receiver, err = net.ListenPacket(f.network, f.address) })
	testenv.Must(s, err)
	defer receiver.Close()

	sender, err := s.dialFromNeighbour(f)
	testenv.Must(s, err)
	defer sender.Close()
	_, err = sender.Write([]byte("a packet"))
	testenv.Must(s, err)
	testenv.Must(s, receiver.SetReadDeadline(time.Now().Add(passTimeout)))
	_, _, err = receiver.ReadFrom(make([]byte, 100))
	return err == nil
}

// checkOpens checks that the firewall drops the flows until a command has run.
func (s site) checkOpens(command string, flows []flow) {
	s.Helper()
	for _, f := range flows {
		if s.passes(f) {
			s.Fatalf("%v passes before %s", f, command)
		}
	}
	s.run(command)
	for _, f := range flows {
		testenv.Await(s, f.network+" to pass after "+command, func() bool { return s.passes(f) })
	}
}

// remedy returns the command that the status shows.
func (s site) remedy(program string) (command string) {
	s.Helper()
	var err error
	s.Do(s.T, func() { command, err = HowToOpen(s.Context(), Path{Interface: "eth0"}) })
	if err != nil || !strings.HasPrefix(command, program+" ") {
		s.Fatalf("the remedy is %q, %v, want a command of %s", command, err, program)
	}
	return command
}

// printed returns a program's lines in the block of commands that contains a text.
func (s site) printed(page, containing, program string) (script string) {
	s.Helper()
	for line := range strings.Lines(testenv.Commands(s, page, containing)) {
		if strings.HasPrefix(strings.TrimSpace(line), program+" ") {
			script += line
		}
	}
	return script
}

// checkPrintedCommands checks that the commands in the documents open the firewall. The script reset closes it.
func (s site) checkPrintedCommands(program, reset string) {
	s.run(reset)
	s.checkOpens(s.printed("docs/vrrp.md", "--add-service", program), directors)
	s.run(reset)
	production := map[string]string{
		"firewall-cmd": testenv.Commands(s, "docs/production.md", "--add-protocol=vrrp"),
		"ufw":          testenv.Commands(s, "docs/production.md", "proto vrrp"),
	}
	s.checkOpens(production[program], slices.Concat(adverts, metrics))
	for _, f := range messages {
		if s.passes(f) {
			s.Errorf("%v passes from the monitor", f)
		}
	}
	s.renumberNeighbour("192.0.2.3/24")
	for _, f := range messages {
		testenv.Await(s, f.network+" to pass from the other node", func() bool { return s.passes(f) })
	}
	if s.passes(metrics[0]) {
		s.Errorf("the metrics are open to others than the monitor")
	}
}

func (s site) renumberNeighbour(address string) {
	s.neighbour.Do(s.T, func() {
		testenv.Must(s, exec.Command("ip", "-4", "address", "flush", "dev", "eth0").Run())
		testenv.Must(s, testenv.SetUp("eth0", address))
	})
}

func TestCommandsOpenFirewalld(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "firewall", "firewalld")
	s := newSite(t, "/etc/firewalld")
	s.Write(t, "/etc/firewalld/services/haldir-node.xml", testenv.Page(t, "etc/firewall/haldir-node.xml"), 0o644)
	s.run("mkdir /run/dbus; dbus-daemon --system --fork; " +
		"firewall-offline-cmd --zone=work --add-interface=eth0; firewall-offline-cmd --set-default-zone=work")
	s.Start(t, "firewalld", "firewalld --nofork --nopid --log-target console")
	testenv.Await(t, "firewalld", func() bool {
		_, err := s.Try("firewall-cmd --state")
		return err == nil
	})
	remedy := s.remedy("firewall-cmd")
	if !strings.Contains(remedy, " --zone=work ") {
		t.Errorf("the remedy does not name the zone of the interface: %s", remedy)
	}
	s.run("firewall-cmd --add-port=2222/tcp")
	s.checkOpens(remedy, directors)
	testenv.Await(t, "the port that was open only at run time", func() bool {
		return s.passes(flow{"tcp", "192.0.2.2:2222"})
	})
	if s.passes(metrics[0]) {
		t.Error("the remedy has opened another port")
	}
	s.run("grep vrrp /etc/firewalld/zones/work.xml && grep 9513 /etc/firewalld/zones/work.xml")
	s.checkPrintedCommands("firewall-cmd",
		`sed -i '/<port\|<protocol\|haldir-node/d' /etc/firewalld/zones/work.xml; firewall-cmd --complete-reload`)
}

func TestCommandsOpenUFW(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "firewall", "ufw")
	s := newSite(t, "/etc/ufw")
	s.Write(t, "/etc/ufw/applications.d/haldir-node", testenv.Page(t, "etc/firewall/haldir-node.ufw"), 0o644)
	const reset = "ufw --force reset; ufw logging off; ufw --force enable"
	s.run(reset)
	s.renumberNeighbour("192.0.2.3/24") // the other node
	s.checkOpens(testenv.Commands(t, "docs/vrrp.md", "ufw allow in on eth0 from"), directors)
	s.renumberNeighbour("192.0.2.50/24")
	s.run(reset)
	s.checkOpens(s.remedy("ufw"), directors)
	s.checkPrintedCommands("ufw", reset)
}

func TestRemedyOpensOwnRules(t *testing.T) {
	tests := map[string]string{
		"nft": "nft 'add table inet filter; " +
			"add chain inet filter input { type filter hook input priority 0; policy drop; }'",
		"iptables": "iptables -P INPUT DROP",
	}
	for program, rules := range tests {
		t.Run(program, func(t *testing.T) {
			testenv.Long(t)
			testenv.Program(t, "firewall", program)
			s := newSite(t)
			s.run(rules)
			s.checkOpens(s.remedy(program), directors)
		})
	}
}

// An accept rule at the top of a ban list would override the bans.
func TestClosingLeavesOutABanList(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "firewall", "nft")
	s := newSite(t)
	s.run(`nft 'add table inet t
		add chain inet t bans { type filter hook input priority -1; }
		add rule inet t bans ip saddr 198.51.100.7 drop
		add chain inet t input { type filter hook input priority 0; policy drop; }
		add chain inet t forward { type filter hook forward priority 0; policy drop; }'`)
	for want, path := range map[string]Path{"input": {Interface: "eth0"}, "forward": {Interface: "eth0", Forward: true}} {
		var got []Blocker
		var err error
		s.Do(t, func() { got, err = Closing(t.Context(), path) })
		if err != nil || len(got) != 1 || got[0].Name != want {
			t.Errorf("%+v: got %+v, %v, want only the chain %s", path, got, err, want)
		}
	}
}
