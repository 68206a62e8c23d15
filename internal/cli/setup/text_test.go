package setup

import (
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/fstest"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/preflight"
)

func TestFirewallCommandsForNAT(t *testing.T) {
	p := choose(t, lvs+"10.1.0.11:8080 --forward nat --gateway 10.1.0.1", testHost())
	ufw := func(firewall.Path) []firewall.Blocker { return []firewall.Blocker{{Program: "ufw"}} }
	want := []string{
		"ufw allow in on eth0 proto vrrp || ufw allow in on eth0 to 224.0.0.18",
		"ufw allow in on eth0 to any port 9513",
		"ufw allow in on eth1 to any port 9513",
		"ufw allow in on eth1 to any port 8848 proto udp",
		"ufw allow in on eth0 to any port 80 proto tcp",
		"ufw route allow in on eth1 out on eth0 from 10.1.0.0/24 port 8080 proto tcp",
	}
	o := Opening{closing: ufw}
	o.openNode(loadText(t, p.Config(), "web1"), p.OpenPorts())
	if !slices.Equal(o.Commands, want) || o.Program != "ufw" {
		t.Errorf("got %q for %q, want %q", o.Commands, o.Program, want)
	}
}

func TestFirewallCommandsOpenBothProtocolsForDNS(t *testing.T) {
	p := choose(t, "192.0.2.100 web2 --port 53 --real 192.0.2.11", testHost())
	ufw := func(firewall.Path) []firewall.Blocker { return []firewall.Blocker{{Program: "ufw"}} }
	o := Opening{closing: ufw}
	o.openNode(loadText(t, p.Config(), "web1"), p.OpenPorts())
	got := o.Commands
	for _, protocol := range []string{"tcp", "udp"} {
		if want := "ufw allow in on eth0 to any port 53 proto " + protocol; !slices.Contains(got, want) {
			t.Errorf("%q lacks %q", got, want)
		}
	}
}

func TestOnlyDeclaredOrChosenPortsAreOpened(t *testing.T) {
	cfg := loadText(t, `
[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { web1 = 150, web2 = 100 }
addresses = ["192.0.2.100/24"]
proxy = { ports = [80] }
track = [{ check = { port = 8404 } }, { check = { port = 25 } }]
`, "web2")
	cfg.Sync = &config.ConnectionSync{Interface: "eth0", Port: 8848}
	o := Opening{closing: func(firewall.Path) []firewall.Blocker { return []firewall.Blocker{{Program: "ufw"}} }}
	o.openNode(cfg, api.Ports{TCP: []uint16{25}})
	const allow = "ufw allow in on eth0 to any port "
	if want := []string{allow + "80 proto tcp", allow + "25 proto tcp"}; !slices.Equal(o.Commands[2:], want) {
		t.Errorf("runs %q, want %q", o.Commands[2:], want)
	}
	if want := []string{allow + "8848 proto udp", allow + "8404 proto tcp"}; !slices.Equal(o.Optional, want) {
		t.Errorf("prints %q, want %q", o.Optional, want)
	}
}

func TestStepsRepeatUnusualFlags(t *testing.T) {
	p := choose(t, "2001:db8::100 web2.example.com --port 80 --real 2001:db8::11", testHost())
	r := Result{Plan: p, Startup: &Startup{isNode: true}}
	got := commandsOf(r.Steps(Site{Path: "/it's here/a.toml", Node: "web1", CustomPath: true, CustomNode: true}))
	const flags = ` -c '/it'\''s here/a.toml' --node web1`
	want := []string{"haldir check --director" + flags, "haldir run" + flags, "haldir token 2001:db8::11 web2"}
	if !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestStepsWarnBeforeTheyReplaceAConfig(t *testing.T) {
	r := Result{Plan: choose(t, "192.0.2.100 web2", testHost()), Startup: &Startup{}}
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
		r := Result{Plan: p, Startup: &Startup{mask: maskKeepalived(root, []netip.Addr{p.VIP.Addr()})}}
		first := commandsOf(r.Steps(Site{Path: "/etc/haldir/haldir.toml"}))[0]
		if (first == preflight.MaskKeepalived) != want {
			t.Errorf("if keepalived has %s, the first command is %q", vip, first)
		}
	}
}

func TestOnlyRealServersThatNeedASetupAreInvited(t *testing.T) {
	for flags, want := range map[string]string{
		"192.0.2.11 --real 192.0.2.12":               "192.0.2.11 192.0.2.12 web2",
		"10.1.0.11 --forward nat --gateway 10.1.0.1": "10.1.0.11 web2",
		"192.0.2.11 --forward snat":                  "web2",
		"192.0.2.2 --real 192.0.2.3":                 "web2",
	} {
		if got := strings.Join(choose(t, lvs+flags, testHost()).Invited(), " "); got != want {
			t.Errorf("with --real %s, got %q, want %q", flags, got, want)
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
