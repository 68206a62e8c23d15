package acceptance

import (
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// row is a recipe of the manual. The machines and networks follow from its file.
type row struct {
	name string
	page string
	// file returns the configuration. If it is nil, that is the first one of the page.
	file     func(testing.TB) string
	firewall *firewall // nil if the hosts have none
	// life is how long the lasting connections stay open. If it is zero, they end well within a linger, which is the
	// limit that the pages state.
	life time.Duration
}

var rows = []row{
	{name: "quick-start", page: "README.md"},
	{name: "ufw", page: "docs/production.md", firewall: &ufw},
	{name: "firewalld", page: "docs/production.md", firewall: &firewalld},
	{name: "balancing", page: "README.md", file: balancingFile},
	{name: "dr", page: "docs/tutorials/dr.md"},
	{name: "nat", page: "docs/tutorials/nat.md"},
	{name: "tun", page: "docs/tutorials/tun.md"},
	{name: "snat", page: "etc/examples/snat-pair.toml", file: snatFile},
	{name: "sync", page: "docs/connections.md", file: syncFile, life: time.Minute},
}

// tomlBlock returns the first block of TOML in a page that contains a text.
func tomlBlock(tb testing.TB, page, containing string) string {
	tb.Helper()
	for _, b := range testenv.Blocks(tb, page) {
		if b.Language == "toml" && strings.Contains(b.Text, containing) {
			return b.Text
		}
	}
	tb.Fatalf("%s has no TOML with %q", page, containing)
	return ""
}

// balancingFile replaces the lines about the proxy in the quick start with the service.
func balancingFile(tb testing.TB) string {
	aboutTheProxy := regexp.MustCompile(`(?m)^(track|keep_if_all_down)\b.*\n`)
	quickStart := tomlBlock(tb, "README.md", "[[vrrp]]")
	return aboutTheProxy.ReplaceAllString(quickStart, "") + tomlBlock(tb, "README.md", "[[service]]")
}

func snatFile(tb testing.TB) string { return testenv.Page(tb, "etc/examples/snat-pair.toml") }

// syncFile adds connection sync to the balancing pair.
func syncFile(tb testing.TB) string {
	return balancingFile(tb) + tomlBlock(tb, "docs/connections.md", "[connection_sync]")
}
