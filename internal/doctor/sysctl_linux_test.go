package doctor

import (
	"os"
	"os/exec"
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
	program := testenv.Tool(t, "sysctl")
	testenv.Root(t)
	testenv.NewNetns(t).Do(t, func() {
		pair := &netlink.Veth{Name: "eth0.100", PeerName: "other"}
		if err := netlink.LinkAdd(pair); err != nil {
			t.Error(err)
			return
		}
		out, err := exec.Command(program, "-w", got+"=2").CombinedOutput()
		if err != nil {
			t.Errorf("sysctl: %v, %s", err, out)
		}
		if value, err := os.ReadFile("/proc/sys/net/ipv4/conf/eth0.100/rp_filter"); string(value) != "2\n" {
			t.Errorf("the kernel has %q, %v, want 2", value, err)
		}
	})
}
