package doctor

import (
	"errors"
	"os/exec"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// sysctl(8) must accept the names in remedies, also those of VLAN interfaces.
func TestConfIsAsSysctlWantsIt(t *testing.T) {
	got := confName("ipv4", "eth0.100", "rp_filter")
	if got != "net.ipv4.conf.eth0/100.rp_filter" {
		t.Errorf("confName = %s", got)
	}
	program, err := exec.LookPath("sysctl")
	if errors.Is(err, exec.ErrNotFound) {
		t.Skip("there is no sysctl to ask")
	}
	testenv.Root(t)
	testenv.NewNetns(t).Do(t, func() {
		pair := &netlink.Veth{LinkAttrs: netlink.LinkAttrs{Name: "eth0.100"}, PeerName: "other"}
		if err := netlink.LinkAdd(pair); err != nil {
			t.Error(err)
			return
		}
		out, err := exec.Command(program, "-w", got+"=2").CombinedOutput()
		if err != nil || !strings.Contains(string(out), "= 2") {
			t.Errorf("sysctl: %v, %s", err, out)
		}
	})
}
