package render

import (
	"bytes"
	"encoding/json"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

func TestFitLayout(t *testing.T) {
	const text = `Not served: lvs1 has 192.0.2.100, but connections to web at 192.0.2.100:80 do not complete there. (remedy: run haldir doctor on 10.1.0.11, 10.1.0.12; probably the route back to clients bypasses this director)
haldir: cannot save the state (remedy: free some space (see df), or use another directory): no space left on device
  192.0.2.11:80  drained  0  root for alice, 2h ago: the disk makes noises, and a new one comes on Monday
      --real string   show the checks of one real server (address with or without port) and their recent results
Two masters: lvs1 and lvs2 are master. (remedy: nft insert rule inet filter input meta l4proto 112 accept # and add this rule to the file of your firewall)
an unfinished (remedy: stays where it is
`
	wrapped := Fit(text, 80)
	checkGolden(t, "wrapped.txt", []byte(wrapped))
}

func TestFitBreaksNoCommandAndLosesNoWord(t *testing.T) {
	commands := []string{
		"haldir check --director",
		"haldir maintenance on --reason 'a new disk, and more' lvs2",
		"sysctl -w net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.eth0.arp_ignore=1",
		"firewall-cmd --permanent --zone=public --add-protocol=vrrp && firewall-cmd --reload",
		"ufw allow in on eth0 to 224.0.0.18 from 192.0.2.0/24 && ufw allow in on eth0 to any port 9513 proto udp",
		"ip link set eth0 arp on # and the same in the system's network configuration, so that it lasts",
		"a-program that is not known here",
		"nft add rule inet filter input ip daddr . tcp dport { 192.0.2.100 . 80, 192.0.2.100 . 443 } accept",
		`haldir maintenance on --reason "new disk, new kernel" --for 2h`,
		"ip address del 2001:db8:: dev eth0",
		"echo 'options ip_vs conn_tab_bits=20' > /etc/modprobe.d/ip_vs.conf",
		"ip address del 192.0.2.100/24 dev eth0",
		"scp /etc/haldir/pair.key lvs2: && ssh lvs2 install -m 600 pair.key /etc/haldir",
		"ip link set eth0 arp on # and in the network configuration; reboot only in maintenance",
		`haldir maintenance on --reason "new disk; new kernel"`,
		`find /etc/haldir -name x -exec rm {} \; -print`,
	}
	for _, command := range commands {
		const problem = "haldir is running, but something is wrong."
		remedy := "look at it; run " + command
		for width := 20; width < 140; width++ {
			p := Paint{Width: width}
			texts := []string{
				problem + phrase.Remedy(remedy),
				Verdict(api.Status{Pair: api.PairStatus{Lines: []string{problem}, Remedy: remedy}}, width),
				Doctor(Examination{Findings: []doctor.Finding{{Remedy: remedy}}}, p),
			}
			for _, text := range texts {
				got := Fit(text, width)
				if !strings.Contains(got, command) {
					t.Fatalf("at %d columns the command is broken:\n%s", width, got)
				}
				if !strings.Contains(strings.Join(strings.Fields(got), " "), remedy) {
					t.Fatalf("at %d columns the words differ:\n%s", width, got)
				}
				for line := range strings.SplitSeq(got, "\n") {
					if len(line) > max(width, 25) && strings.TrimSpace(line) != "run "+command {
						t.Fatalf("%q is wider than %d columns", line, width)
					}
				}
			}
		}
	}
}

func TestFitKeepsACommandInASentenceTogether(t *testing.T) {
	const command = "haldir maintenance on lvs2"
	for width := len(" first run "+command+" on either node,") + 1; width < 120; width++ {
		got := Fit("haldir: this node is still needed: first run "+command+" on either node, then try again", width)
		if !strings.Contains(got, command) {
			t.Fatalf("at %d columns the command is broken:\n%s", width, got)
		}
	}
}

func TestScreenLeavesJSONAlone(t *testing.T) {
	var b bytes.Buffer
	want := strings.Repeat("word ", 30) + "(remedy: none)"
	screen := Screen{Raw: &b, Width: func() int { return 40 }}
	if err := PrintJSON(screen, want); err != nil {
		t.Fatal(err)
	}
	var got string
	if err := json.Unmarshal(b.Bytes(), &got); err != nil {
		t.Fatalf("%v: %s", err, &b)
	}
	if got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
