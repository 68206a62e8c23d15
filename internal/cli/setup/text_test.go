package setup

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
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
	var got []string
	for _, step := range r.Steps(Site{Path: "/it's here/a.toml", CustomPath: true, CustomNode: true}) {
		got = append(got, step.Commands...)
	}
	const path = `'/it'\''s here/a.toml'`
	for _, want := range []string{
		"scp -p " + path + ` '/it'\''s here/pair.key' web2.example.com:'/it'\''s here/'`,
		"haldir run -c " + path + " --node web2",
		"scp " + path + " '[2001:db8::11]':/etc/haldir/haldir.toml",
	} {
		if !slices.Contains(got, want) {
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
