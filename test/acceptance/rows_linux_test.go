package acceptance

import (
	"os/exec"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// row is a recipe of the manual. The machines and networks follow from its file.
type row struct {
	name string
	page string
	// variant selects the blocks of a page that has several recipes.
	variant string
	// file returns the configuration. If it's nil, that's the production guide's, or else the page's first one.
	file     func(testing.TB) string
	firewall *firewall // nil if the hosts have none
	// dualStack adds the section of the page about IPv6.
	dualStack bool
	// layout is set instead of page if the row was generated.
	layout layout
}

func (r row) String() string { return r.name }

const production = "docs/production.md"

var rows = []row{
	{name: "quick-start", page: "README.md"},
	{name: "0.13.0", page: "README.md", file: olderQuickStart},
	{name: "ufw", page: production, variant: "Proxies", firewall: &ufw},
	{name: "firewalld", page: production, variant: "Proxies", firewall: &firewalld, dualStack: true},
	{name: "imported", page: "docs/keepalived.md", file: importedFile},
	{name: "balancing", page: "README.md", file: balancingFile},
	{name: "dr", page: "docs/tutorials/dr.md"},
	{name: "tun", page: "docs/tutorials/tun.md"},
	{name: "snat", page: "etc/examples/snat-pair.toml", file: snatFile},
	{name: "dr-sync", page: production, variant: "DR", firewall: &firewalld, dualStack: true},
	{name: "nat-sync", page: production, variant: "NAT", firewall: &firewalld},
}

// blocks returns the blocks of the row's page that are for its variant and its families.
func (r row) blocks(tb testing.TB) []testenv.Block {
	tb.Helper()
	if r.layout.generated() {
		return nil
	}
	forOthers := func(b testenv.Block) bool {
		otherVariant := r.variant != "" && !b.IsFor(r.variant)
		return otherVariant || (b.IsForIPv6() && !r.dualStack)
	}
	return slices.DeleteFunc(testenv.Blocks(tb, r.page), forOthers)
}

// tomlBlock returns the first block of TOML that contains a text.
func tomlBlock(tb testing.TB, blocks []testenv.Block, containing string) string {
	tb.Helper()
	for _, b := range blocks {
		if b.Language == "toml" && strings.Contains(b.Text, containing) {
			return b.Text
		}
	}
	tb.Fatalf("the page has no TOML with %q", containing)
	return ""
}

// olderQuickStart returns the quick start's config as haldir init wrote it in 0.13.0, before there was a proxy setting.
func olderQuickStart(tb testing.TB) string {
	return testenv.WithoutProxy(tomlBlock(tb, testenv.Blocks(tb, "README.md"), "[[vrrp]]"))
}

// balancingFile returns what the README's command for LVS writes.
func balancingFile(tb testing.TB) string {
	return testenv.InitConfig(tb, strings.TrimSpace(testenv.Commands(tb, "README.md", "--real")))
}

// importedFile translates a keepalived.conf with the program under test.
func importedFile(tb testing.TB) string {
	tb.Helper()
	conf := testenv.Path(tb, "test/acceptance/testdata/keepalived.conf")
	text, err := exec.Command(testenv.Haldir(tb), "import", "keepalived", "web1="+conf, "web2=100").Output()
	testenv.Must(tb, err)
	return string(text)
}

func snatFile(tb testing.TB) string { return testenv.Page(tb, "etc/examples/snat-pair.toml") }
