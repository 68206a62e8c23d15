package examples

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

const (
	directorScript = `#!/bin/sh -e
ip address add 192.0.2.100/32 broadcast 192.0.2.100 dev eth0 label eth0:0
ipvsadm -C
ipvsadm -A -t 192.0.2.100:80 -s rr
ipvsadm -a -t 192.0.2.100:80 -r 192.0.2.11 -g
ipvsadm -a -t 192.0.2.100:80 -r 192.0.2.12 -g
`
	realServerScript = `#!/bin/sh -e
if [ $1 = start ]; then
	sysctl -qw net.ipv4.conf.all.arp_ignore=1 net.ipv4.conf.all.arp_announce=2
	ip address add 192.0.2.100/32 dev lo label lo:0
else
	ip address del 192.0.2.100/32 dev lo
	sysctl -qw net.ipv4.conf.all.arp_ignore=0 net.ipv4.conf.all.arp_announce=0
fi
`
)

func TestMoveFromScriptsAndBack(t *testing.T) {
	s, client := newEchoSite(t)
	lvs1 := s.hosts["lvs1"]
	for _, h := range s.hostsNamed("rs1,rs2") {
		h.Write("/etc/init.d/lvs-real", realServerScript, 0o755)
		h.run("/etc/init.d/lvs-real start")
	}
	lvs1.Write("/etc/init.d/lvs", directorScript, 0o755)
	lvs1.run("mkdir -p /etc/haldir; /etc/init.d/lvs start")

	move{s, client}.follow("docs/scripts.md")
	client.expectService()
	client.expectService() // by the other real server
}

// move is a site whose client keeps working while the scripts are replaced.
type move struct {
	*site
	client echoClient
}

// follow does what the page says. An open connection must last until the handover, and new ones must work until the
// last step of the way back.
func (m move) follow(page string) {
	lasting, err := m.client.connect()
	testenv.Must(m, err)
	defer lasting.Close()
	stopClient := m.client.keepConnecting()
	defer stopClient()
	for _, b := range testenv.Blocks(m, page) {
		switch {
		case b.Section == "## Coming from Pacemaker":
			continue // not a step of this move; TestComingFromPacemaker loads it
		case b.Language == "toml":
			m.hosts["lvs1"].expectLinesWithoutComment(b.Text)
		case strings.Contains(b.Text, "haldir failover"):
			testenv.Must(m, testenv.Echo(lasting, 1, echoTimeout))
			lasting.Close()
		case strings.Contains(b.Text, "/etc/init.d/lvs start"):
			stopClient()
		}
		m.followBlock(b)
	}
}

// expectLinesWithoutComment requires that the configuration already has those lines of a file that have no comment.
func (h host) expectLinesWithoutComment(file string) {
	var want []string
	for line := range strings.SplitSeq(file, "\n") {
		if !strings.Contains(line, "#") {
			want = append(want, line)
		}
	}
	h.expect("cat "+testsite.ConfigPath, want)
}
