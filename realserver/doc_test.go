package realserver

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
)

func TestDocumentedCommandsMatchDesired(t *testing.T) {
	if _, err := os.Stat("../go.mod"); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this test binary runs outside the source tree")
	}
	page, err := os.ReadFile("../docs/reference/realserver.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, mode := range []string{"dr", "tun", "nat", "Redirect"} {
		t.Run(mode, func(t *testing.T) {
			title := strings.ToUpper(mode)
			wanted := service("web", mode, "192.0.2.100:80", "192.0.2.11")
			wanted.Protocol = "tcp"
			if mode == "Redirect" {
				title = mode
				wanted = redirected("web", "192.0.2.100:80", "192.0.2.11", 8080)
			}
			_, section, _ := strings.Cut(string(page), "\n### "+title+"\n")
			_, section, _ = strings.Cut(section, "```sh\n")
			commands, _, found := strings.Cut(section, "```")
			if !found {
				t.Fatalf("no commands under ### %s", title)
			}
			state := desired(t, wanted)
			var want []string
			for _, s := range state.Sysctls {
				dottedName := strings.ReplaceAll(s.Path, "/", ".")
				want = append(want, fmt.Sprintf("sysctl -w %s=%s", dottedName, s.Value))
			}
			for _, a := range state.Addresses {
				want = append(want, fmt.Sprintf("ip address add %s dev %s scope host", a.Prefix, a.Interface))
			}
			for _, tunnel := range state.Tunnels {
				want = append(want, "ip link set "+tunnel.Name+" up")
			}
			for _, r := range state.Redirects {
				const rule = "nft add rule inet haldir_realserver prerouting ip daddr %s %s dport %d " +
					"fib daddr . iif type != local redirect to :%d"
				want = append(want, fmt.Sprintf(rule, r.Address, r.Protocol, r.Port, r.To))
			}
			for _, silence := range state.Silences {
				rule := "nft add rule arp haldir_realserver output arp saddr ip " + silence.Address.String() + " drop"
				if !strings.Contains(string(page), rule) {
					t.Errorf("the page lacks %q", rule)
				}
			}
			for _, clamp := range state.Clamps {
				const format = "nft add rule inet haldir_mss postrouting ip saddr %s tcp sport %d " +
					"tcp flags syn / syn,rst tcp option maxseg size set %d"
				rule := fmt.Sprintf(format, clamp.Address, clamp.Port, clamp.MSS)
				if !strings.Contains(string(page), rule) {
					t.Errorf("the page lacks %q", rule)
				}
			}
			commandLine := regexp.MustCompile(`(?m)^(sysctl|ip address|ip link|nft add rule) .*$`)
			got := commandLine.FindAllString(commands, -1)
			slices.Sort(want)
			slices.Sort(got)
			if d := cmp.Diff(want, got); d != "" {
				t.Errorf("commands (-derived +documented):\n%s", d)
			}
		})
	}
}
