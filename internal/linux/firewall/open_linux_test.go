package firewall

import (
	"fmt"
	"os"
	"os/exec"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// load makes nft load rules in this namespace.
func load(t *testing.T, nft, rules string) {
	t.Helper()
	cmd := exec.Command(nft, "-f", "-")
	cmd.Stdin = strings.NewReader(rules)
	if out, err := cmd.CombinedOutput(); err != nil {
		t.Errorf("nft: %v: %s\n%s", err, out, rules)
	}
}

// chainsAt returns a table with two chains at a hook: "early" drops invalid packets, "mine" has the policy and rules.
func chainsAt(hook, policy, rules string) string {
	const format = `table inet filter {
	chain early {
		type filter hook %s priority -10;
		ct state invalid drop
	}
	chain mine {
		type filter hook %s priority 0; policy %s;
		%s
	}
}
`
	return fmt.Sprintf(format, hook, hook, policy, rules)
}

func TestHowToOpenNamesTheProgramAndTheChain(t *testing.T) {
	testenv.Root(t)
	nft := testenv.Tool(t, "nft")
	saved := func(name string) string {
		text, err := os.ReadFile("testdata/" + name + ".nft")
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const lasting = " # also save these rules in your firewall config, or a reboot will lose them"
	const byNFT = "nft insert rule inet filter mine meta l4proto 112 accept && " +
		"nft insert rule inet filter mine udp dport 9513 accept && " +
		"nft insert rule inet filter mine tcp dport 9513 accept" + lasting
	const byUFW = "ufw allow in on eth0 proto vrrp && ufw allow in on eth0 to any port 9513" +
		" # ufw older than 0.36.2 needs from OTHER-NODE-IP instead of proto vrrp"
	inZone := func(zone string) string {
		add := func(what string) string {
			options := "--zone=" + zone + " --add-" + what
			return "firewall-cmd " + options + " && firewall-cmd --permanent " + options
		}
		return add("protocol=vrrp") + " && " + add("port=9513/udp") + " && " + add("port=9513/tcp")
	}
	eth0 := Path{Interface: "eth0"}
	tests := []struct {
		name, rules string
		path        Path
		want        string
	}{
		{
			name: "no rules",
			path: eth0,
			want: "",
		},
		{
			name:  "a firewall that drops nothing",
			rules: chainsAt("forward", "drop", ""),
			path:  eth0,
			want:  "",
		},
		{
			name:  "a policy",
			rules: chainsAt("input", "drop", "tcp dport 22 accept"),
			path:  eth0,
			want:  byNFT,
		},
		{
			name:  "a rule with a direction",
			rules: chainsAt("input", "drop", "ct original ip daddr 192.0.2.100 ct reply ip saddr 192.0.2.11 accept"),
			path:  eth0,
			want:  byNFT,
		},
		{
			name:  "our own table",
			rules: "table ip haldir-snat { chain i { type filter hook input priority 0; tcp sport 80 drop\n}\n}\n",
			path:  eth0,
			want:  "",
		},
		{
			name:  "a last rule",
			rules: chainsAt("input", "accept", "tcp dport 22 accept\ncounter reject"),
			path:  eth0,
			want:  byNFT,
		},
		{
			name:  "sent packets",
			rules: chainsAt("output", "drop", ""),
			path:  Path{Interface: "eth0", Out: true},
			want:  byNFT,
		},
		{
			name:  "received packets, and the output is closed",
			rules: "table ip filter { chain o { type filter hook output priority 0; policy drop;\n}\n}\n",
			path:  eth0,
			want:  "",
		},
		{
			name:  "the other family",
			rules: "table ip6 filter { chain i { type filter hook input priority 0; policy drop;\n}\n}\n",
			path:  eth0,
			want:  "",
		},
		{
			name:  "iptables",
			rules: "table ip filter { chain INPUT { type filter hook input priority 0; policy drop;\n}\n}\n",
			path:  eth0,
			want: "iptables -I INPUT -p 112 -j ACCEPT && " +
				"iptables -I INPUT -p udp --dport 9513 -j ACCEPT && " +
				"iptables -I INPUT -p tcp --dport 9513 -j ACCEPT" + lasting,
		},
		{
			name:  "ufw",
			rules: saved("ufw"),
			path:  eth0,
			want:  byUFW,
		},
		{
			name:  "ufw over IPv6",
			rules: saved("ufw"),
			path:  Path{Interface: "eth0", IPv6: true},
			want:  byUFW,
		},
		{
			name:  "firewalld",
			rules: saved("firewalld"),
			path:  eth0,
			want:  inZone("public"),
		},
		{
			name:  "firewalld, another zone",
			rules: saved("firewalld"),
			path:  Path{Interface: "eth1"},
			want:  inZone("internal"),
		},
		{
			name:  "firewalld 2",
			rules: saved("firewalld2"),
			path:  eth0,
			want:  inZone("public"),
		},
		{
			name:  "firewalld 2, another zone",
			rules: saved("firewalld2"),
			path:  Path{Interface: "eth1"},
			want:  inZone("internal"),
		},
		{
			name:  "firewalld, the default zone",
			rules: saved("firewalld"),
			path:  Path{Interface: "eth10"},
			want:  inZone("public"),
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			testenv.NewNetns(t).Do(t, func() {
				load(t, nft, test.rules)
				got, err := HowToOpen(t.Context(), test.path)
				if got != test.want || err != nil {
					t.Errorf("%q, %v, want %q", got, err, test.want)
				}
			})
		})
	}
}

func TestCommandAcceptsAllPacketsThatAChainDrops(t *testing.T) {
	path := Path{Interface: "eth0"}
	ports := []Match{ToPort("tcp", 80), ToPort("udp", 53)}
	tests := []struct {
		blocker Blocker
		want    string
	}{
		{
			blocker: Blocker{Program: "firewalld", Zone: " --zone=public"},
			want: "firewall-cmd --zone=public --add-port=80/tcp && " +
				"firewall-cmd --permanent --zone=public --add-port=80/tcp && " +
				"firewall-cmd --zone=public --add-port=53/udp && " +
				"firewall-cmd --permanent --zone=public --add-port=53/udp",
		},
		{
			blocker: Blocker{Program: "ufw"},
			want:    "ufw allow in on eth0 to any port 80 proto tcp && ufw allow in on eth0 to any port 53 proto udp",
		},
	}
	for _, tt := range tests {
		if got := tt.blocker.Command(path, ports...).String(); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

func TestFirewalldOpensAllZones(t *testing.T) {
	blockers := map[Path][]Blocker{
		{Interface: "eth0"}: {{Program: "firewalld", Zone: " --zone=public"}},
		{Interface: "eth1"}: {{Program: "firewalld", Zone: " --zone=internal"}},
	}
	got := commandLine(blockers, Adverts).String()
	if !strings.Contains(got, "--zone=public ") || !strings.Contains(got, "--zone=internal ") {
		t.Error(got)
	}
}
