package setup

import (
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/preflight"
)

func TestFirewallCommandsForNAT(t *testing.T) {
	p := choose(t, lvs+"10.1.0.11:8080 --forward nat --gateway 10.1.0.1", testHost())
	ufw := func(firewall.Path) []firewall.Blocker { return []firewall.Blocker{{Program: "ufw"}} }
	const oldUFW = " # ufw older than 0.36.2 needs from OTHER-NODE-IP instead of proto vrrp"
	want := []string{
		"ufw allow in on eth0 proto vrrp" + oldUFW,
		"ufw allow in on eth0 to any port 9513",
		"ufw allow in on eth1 to any port 9513",
		"ufw allow in on eth1 to any port 8848 proto udp",
		"ufw allow in on eth0 to any port 80 proto tcp",
		"ufw route allow in on eth1 out on eth0 from 10.1.0.0/24 port 8080 proto tcp",
	}
	if got := p.firewallCommands(loadText(t, p.Config(), "web1"), ufw); !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStepsRepeatUnusualFlags(t *testing.T) {
	r := Result{Plan: choose(t, "2001:db8::100 web2.example.com --port 80 --real 2001:db8::11", testHost())}
	got := commandsOf(r.Steps(Site{Path: "/it's here/a.toml", CustomPath: true, CustomNode: true}))
	const path = `'/it'\''s here/a.toml'`
	for _, want := range []string{
		"| ssh web2.example.com ",
		"haldir run -c " + path + " --node web2",
		"for host in 2001:db8::11; do ",
	} {
		if !slices.ContainsFunc(got, func(command string) bool { return strings.Contains(command, want) }) {
			t.Errorf("%q lacks %s", got, want)
		}
	}
}

func TestStepsWarnBeforeTheyReplaceAConfig(t *testing.T) {
	r := Result{Plan: choose(t, "192.0.2.100 web2", testHost())}
	for _, occupied := range []bool{true, false} {
		first := r.Steps(Site{Path: "/etc/haldir/haldir.toml", Unwritten: true, Occupied: occupied})[0]
		if strings.Contains(first.What, "would replace it") != occupied {
			t.Errorf("with Occupied %v, the first step is %q", occupied, first.What)
		}
	}
}

// commandsOf returns the commands of all steps, in order.
func commandsOf(steps []Step) (commands []string) {
	for _, step := range steps {
		commands = append(commands, step.Commands...)
	}
	return commands
}

func TestStepsBeginWithMaskingKeepalivedIfItHasTheVIP(t *testing.T) {
	p := choose(t, "192.0.2.100 web2", testHost())
	for vip, want := range map[string]bool{"192.0.2.100": true, "192.0.2.10": false} {
		root := fstest.MapFS{
			"etc/keepalived/keepalived.conf": {Data: []byte("include web.conf\n")},
			"etc/keepalived/web.conf":        {Data: []byte("vrrp_instance A {\nvirtual_ipaddress {\n" + vip + "\n}\n}\n")},
		}
		r := Result{Plan: p, Keepalived: p.sharedWithKeepalived(root)}
		first := commandsOf(r.Steps(Site{Path: "/etc/haldir/haldir.toml"}))[0]
		if (first == preflight.MaskKeepalived) != want {
			t.Errorf("if keepalived has %s, the first command is %q", vip, first)
		}
	}
}

func TestRealServersAreSetUpBeforeTheNodes(t *testing.T) {
	for flags, onRealServer := range map[string]string{
		"192.0.2.11": "systemctl enable --now haldir-realserver",
		"10.1.0.11 --forward nat --gateway 10.1.0.1": "ip route replace default via 10.1.0.1",
	} {
		r := Result{Plan: choose(t, lvs+flags, testHost())}
		got := commandsOf(r.Steps(Site{Path: "/etc/haldir/haldir.toml"}))
		if i := slices.Index(got, onRealServer); i < 0 || i > slices.Index(got, "systemctl enable --now haldir") {
			t.Errorf("got %q, want %q before the nodes start", got, onRealServer)
		}
	}
}

func TestUntrackedServersComeWithTheCommandToTrackThem(t *testing.T) {
	const nginx = "nginx 0.0.0.0:80"
	const redo = "mv /etc/haldir/haldir.toml /etc/haldir/haldir.toml.bak && haldir init 192.0.2.100 web2"
	tests := []struct {
		flags, servers string
		want           string // the flags of each alternative, separated by |
	}{
		{"", nginx + ",dnsmasq 0.0.0.0:53,dnsmasq [::]:53", " --port 53"},
		{"", nginx + ",haproxy 0.0.0.0:3306,haproxy 0.0.0.0:6443", " --port 3306| --port 6443"},
		{"", "docker-proxy 0.0.0.0:80,docker-proxy 0.0.0.0:8080", " --port 8080"},
		{"", nginx + ",systemd-resolve 127.0.0.53:53,dnsmasq 10.1.0.2:53,sshd 0.0.0.0:22,dockerd 0.0.0.0:2376", ""},
		{"", "haproxy 0.0.0.0:80,haproxy 0.0.0.0:8404", ""},
		{" --port 80", nginx + ",dnsmasq 0.0.0.0:53", ""},
	}
	for _, tt := range tests {
		p := choose(t, "192.0.2.100 web2"+tt.flags, testHost(strings.Split(tt.servers, ",")...))
		got := strings.Join(commandsOf(p.Alternatives(Site{Path: "/etc/haldir/haldir.toml"})), "|")
		if got = strings.ReplaceAll(got, redo, ""); got != tt.want {
			t.Errorf("with %s, got %q, want %q", tt.servers, got, tt.want)
		}
	}
}
