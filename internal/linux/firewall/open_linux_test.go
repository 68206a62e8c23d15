package firewall

import (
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

func hook(name, policy, rules string) string {
	return "table inet filter {\nchain early { type filter hook " + name + " priority -10; ct state invalid drop\n}\n" +
		"chain mine { type filter hook " + name + " priority 0; policy " + policy + ";\n" + rules + "\n}\n}\n"
}

func TestHowToOpenNamesTheProgramAndTheChain(t *testing.T) {
	testenv.Root(t)
	nft := testenv.Program(t, "firewall", "nft")
	saved := func(name string) string {
		text, err := os.ReadFile("testdata/" + name + ".nft")
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const lasting = " # and add these rules to the file of your firewall"
	const byNFT = "nft insert rule inet filter mine meta l4proto 112 accept && " +
		"nft insert rule inet filter mine udp dport 9513 accept && " +
		"nft insert rule inet filter mine tcp dport 9513 accept" + lasting
	const byUFW = "ufw allow in on eth0 proto vrrp && ufw allow in on eth0 to any port 9513" +
		" # before ufw 0.36.2, replace proto vrrp by: from ADDRESS of the other node"
	inZone := func(zone string) string {
		call := "firewall-cmd --permanent --zone=" + zone
		return call + " --add-protocol=vrrp && " +
			call + " --add-port=9513/udp && " +
			call + " --add-port=9513/tcp && firewall-cmd --reload"
	}
	eth0 := Path{Interface: "eth0"}
	for _, test := range []struct {
		name, rules string
		path        Path
		want        string
	}{
		{"no rules", "", eth0, ""},
		{"a firewall that drops nothing", hook("forward", "drop", ""), eth0, ""},
		{"a policy", hook("input", "drop", "tcp dport 22 accept"), eth0, byNFT},
		{"a rule with a direction",
			hook("input", "drop", "ct original ip daddr 192.0.2.100 ct reply ip saddr 192.0.2.11 accept"), eth0, byNFT},
		{"our own table",
			"table ip haldir-snat { chain i { type filter hook input priority 0; tcp sport 80 drop\n}\n}\n", eth0, ""},
		{"a last rule", hook("input", "accept", "tcp dport 22 accept\ncounter reject"), eth0, byNFT},
		{"sent packets", hook("output", "drop", ""), Path{Interface: "eth0", Out: true}, byNFT},
		{"received packets, and the output is closed",
			"table ip filter { chain o { type filter hook output priority 0; policy drop;\n}\n}\n", eth0, ""},
		{"the other family",
			"table ip6 filter { chain i { type filter hook input priority 0; policy drop;\n}\n}\n", eth0, ""},
		{"iptables",
			"table ip filter { chain INPUT { type filter hook input priority 0; policy drop;\n}\n}\n", eth0,
			"iptables -I INPUT -p 112 -j ACCEPT && iptables -I INPUT -p udp --dport 9513 -j ACCEPT && iptables -I INPUT -p tcp --dport 9513 -j ACCEPT" + lasting},
		{"ufw", saved("ufw"), eth0, byUFW},
		{"ufw over IPv6", saved("ufw"), Path{Interface: "eth0", IPv6: true}, byUFW},
		{"firewalld", saved("firewalld"), eth0, inZone("public")},
		{"firewalld, another zone", saved("firewalld"), Path{Interface: "eth1"}, inZone("internal")},
		{"firewalld 2", saved("firewalld2"), eth0, inZone("public")},
		{"firewalld 2, another zone", saved("firewalld2"), Path{Interface: "eth1"}, inZone("internal")},
		{"firewalld, the default zone", saved("firewalld"), Path{Interface: "eth10"}, inZone("public")},
	} {
		t.Run(test.name, func(t *testing.T) {
			testenv.NewNetns(t).Do(t, func() {
				load(t, nft, test.rules)
				if got, err := HowToOpen(t.Context(), test.path); got != test.want || err != nil {
					t.Errorf("%q, %v, want %q", got, err, test.want)
				}
			})
		})
	}
}

func TestCommandAcceptsAllPacketsThatAChainDrops(t *testing.T) {
	path := Path{Interface: "eth0"}
	ports := []Match{ToPort("tcp", 80), ToPort("udp", 53)}
	for _, tt := range []struct {
		blocker Blocker
		want    string
	}{
		{Blocker{Program: "firewalld", Zone: " --zone=public"},
			"firewall-cmd --permanent --zone=public --add-port=80/tcp && firewall-cmd --permanent --zone=public --add-port=53/udp && firewall-cmd --reload"},
		{Blocker{Program: "ufw"},
			"ufw allow in on eth0 to any port 80 proto tcp && ufw allow in on eth0 to any port 53 proto udp"},
	} {
		if got := tt.blocker.Command(path, ports...); got != tt.want {
			t.Errorf("%q, want %q", got, tt.want)
		}
	}
}

func TestFirewalldReloadsAfterAllZones(t *testing.T) {
	got := commandLine(map[Path][]Blocker{
		{Interface: "eth0"}: {{Program: "firewalld", Zone: " --zone=public"}},
		{Interface: "eth1"}: {{Program: "firewalld", Zone: " --zone=internal"}},
	}, Adverts)
	if !strings.HasSuffix(got, "--zone=internal --add-protocol=vrrp && firewall-cmd --reload") {
		t.Error(got)
	}
}
