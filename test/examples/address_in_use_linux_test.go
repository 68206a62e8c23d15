package examples

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

func TestCheckFindsAnAddressInUse(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	s := newSite(t)
	node := s.host("lvs1")
	node.Plug("eth0", "lan", "192.0.2.2/24", "2001:db8::2/64")
	printer := s.host("printer")
	printer.Plug("eth0", "lan", "192.0.2.100/24", "2001:db8::100/64")
	printer.run("ip link set eth0 address 02:00:00:00:00:09")
	file := strings.Replace(remediesFile, `/24"`, `/24", "192.0.2.101/24", "2001:db8::100/64"`, 1)
	node.Write(testsite.ConfigPath, file, 0o644)

	const want = "02:00:00:00:00:09 answers for 192.0.2.100, 2001:db8::100, but no VRRP master"
	if got := node.run("haldir check --director"); !strings.Contains(got, want) {
		t.Errorf("got %s, want %q", got, want)
	}
}
