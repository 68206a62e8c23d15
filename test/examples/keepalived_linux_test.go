package examples

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// keepalived falls silent while it drops the adverts of a second master. The status must still name the reason.
func TestStatusKeepsTheReasonForTwoMasters(t *testing.T) {
	t.Parallel()
	testenv.Long(t)
	testenv.Program(t, "keepalived", "keepalived")
	s := newSite(t)
	ours := s.host("lvs1").plug("eth0", "lan", "192.0.2.1/24")
	theirs := s.host("lvs2").plug("eth0", "lan", "192.0.2.2/24")
	const theirConfig = `vrrp_instance V {
  interface eth0
  virtual_router_id 51
  priority 150
  virtual_ipaddress {
    192.0.2.100/24
  }
  authentication {
    auth_type PASS
    auth_pass right
  }
}
`
	theirs.Write("/run/keepalived.conf", theirConfig, 0o644)
	theirs.Start("keepalived --dont-fork --log-console --no-syslog --vrrp --use-file /run/keepalived.conf")
	theirs.await("ip address show eth0 | grep -o 192.0.2.100", "192.0.2.100")
	const ourConfig = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
version = 2
priority = { lvs1 = 100, lvs2 = 150 }
addresses = ["192.0.2.100/24"]
authentication = "typo"
`
	ours.Write(testsite.ConfigPath, ourConfig, 0o644)
	ours.Start("haldir run")
	ours.await("haldir status | head -n 1", "Two masters")
	// A dropped advert alone is a problem for only four seconds, so wait until lvs1 has been master for eight.
	ours.await(`haldir status | grep -qE 'here. +master .split brain. +100 +([89]|[1-9][0-9]+)s'`, "")
	ours.run("haldir status | grep 'the adverts of 192.0.2.2 are dropped: authentication'")
}
