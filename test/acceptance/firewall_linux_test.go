package acceptance

import (
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// firewall has the commands of a firewall.
type firewall struct {
	daemon      string // the program that must be installed
	client      string // the first word of its lines in a page
	start       string
	close, open string // the port of the service
}

var (
	ufw = firewall{
		daemon: "ufw",
		client: "ufw",
		start:  "ufw logging off; ufw --force enable",
		close:  "ufw delete allow 80/tcp",
		open:   "ufw allow 80/tcp",
	}
	firewalld = firewall{
		daemon: "firewalld",
		client: "firewall-cmd",
		start: `mkdir /run/dbus; dbus-daemon --system --fork
			firewalld --nofork --nopid --log-target console >/run/firewalld.log 2>&1 </dev/null &
			timeout 60 sh -c 'until firewall-cmd --state; do sleep 0.5; done'`,
		close: "firewall-cmd --remove-port=80/tcp",
		open:  "firewall-cmd --add-port=80/tcp",
	}
	// byHand closes the port of a host on which no firewall program runs.
	byHand = firewall{
		close: "nft 'add table inet own; add chain inet own input { type filter hook input priority 0; }; " +
			"add rule inet own input iifname != lo tcp dport 80 drop'",
		open: "nft delete table inet own",
	}
)

// setup returns the script that starts the firewall, and gives it the rules of a page.
func (f *firewall) setup(page []testenv.Block) string {
	script := f.start + "\n"
	for _, b := range page {
		for line := range strings.Lines(b.Text) {
			if b.IsCommands() && strings.HasPrefix(line, f.client+" ") {
				script += line
			}
		}
	}
	// These programs compute for seconds, and must not delay the pairs of other cells.
	return "nice bash -ec '" + strings.ReplaceAll(script, "'", `'\''`) + "'\n"
}

// recordRules sets up the firewall of a row on this kernel, and returns a file with the resulting rules of nftables.
// A guest loads those, because it is too slow for the firewall's own programs.
func (r row) recordRules(tb testing.TB) (file string) {
	tb.Helper()
	m := testenv.NewMachine(tb, testenv.NewNetns(tb), "/etc")
	defer m.Crash()
	m.Run(tb, r.firewall.setup(r.blocks(tb)))
	file = tb.TempDir() + "/rules.nft"
	testenv.Must(tb, os.WriteFile(file, []byte(m.Run(tb, "nft list ruleset")+"\n"), 0o644))
	return file
}

// rulesInGuest returns the path of the recorded rules.
func (r row) rulesInGuest() string { return "/data/" + r.name + ".nft" }

// portSwitch returns the firewall whose commands close and open the port of the service.
func (r recipe) portSwitch() *firewall {
	if r.firewall == nil || r.balances() {
		return &byHand
	}
	return r.firewall
}
