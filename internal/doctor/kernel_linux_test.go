package doctor

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// keepOnlyModules hides all kernel modules on the disk except these, as if a package were not installed.
func (w *ward) keepOnlyModules(names ...string) {
	w.kernel = func() error {
		release, err := netif.ReadSysctl("kernel/osrelease")
		if err != nil {
			return err
		}
		// Only this temporary thread sees the changed mounts.
		if err := unix.Unshare(unix.CLONE_FS | unix.CLONE_NEWNS); err != nil {
			return err
		}
		if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
			return err
		}
		empty := filepath.Join(w.t.TempDir(), "modules")
		if err := os.WriteFile(empty, nil, 0o600); err != nil {
			return err
		}
		if _, err := os.Stat("/proc/modules"); err == nil {
			if err := unix.Mount(empty, "/proc/modules", "", unix.MS_BIND, ""); err != nil {
				return err
			}
		}
		for _, dir := range []string{"/sys/module", "/lib"} {
			if err := unix.Mount("none", dir, "tmpfs", 0, ""); err != nil {
				return err
			}
		}
		dir := filepath.Join("/lib/modules", release)
		if err := os.MkdirAll(dir, 0o700); err != nil {
			return err
		}
		list := ""
		for _, name := range names {
			list += "kernel/net/" + name + ".ko:\n"
		}
		files := map[string]string{"modules.builtin": "", "modules.dep": list}
		for name, text := range files {
			if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
				return err
			}
		}
		return nil
	}
}

// kernelFaults are missing kernel modules.
var kernelFaults = []fault{
	{
		name: "all modules that are needed",
		host: director,
		mode: "dr",
		make: func(w *ward) { w.keepOnlyModules("ip_vs", "ip_vs_wlc") },
		want: nil,
	},
	{
		name:     "no ip_vs",
		host:     director,
		mode:     "dr",
		make:     func(w *ward) { w.keepOnlyModules("ip_vs_wlc") },
		want:     []string{"module-missing"},
		title:    "this kernel has no module ip_vs, which a director with services needs",
		evidence: "ip_vs is neither loaded, built in nor among the modules that kernel",
	},
	{
		name:     "no scheduler",
		host:     director,
		mode:     "dr",
		make:     func(w *ward) { w.keepOnlyModules("ip_vs", "ip_vs_rr") },
		want:     []string{"scheduler-missing"},
		title:    "this kernel has no module ip_vs_wlc, which scheduler wlc of service web needs",
		evidence: "ip_vs_wlc is neither",
	},
	{
		name: "no linger",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.cfg.VRRP[0].Linger = time.Minute
			w.cfg.VRRP[0].LingerDerived = false
			w.keepOnlyModules(slices.Concat(lingerModules, []string{"ip_vs", "ip_vs_wlc", "nft_ct", "nft_dup_ipv6"})...)
		},
		want:     []string{"module-missing"},
		title:    "this kernel has no module nft_dup_ipv4, which linger of edge needs",
		evidence: "nft_dup_ipv4 is neither",
	},
	{
		name: "no module for the test of the firewall",
		host: director,
		mode: "dr",
		make: func(w *ward) {
			w.nft(chain("input", "accept", ""))
			w.keepOnlyModules(slices.Concat(firewallModules[1:], []string{"ip_vs", "ip_vs_wlc"})...)
		},
		want:     []string{"module-optional"},
		title:    "this kernel has no module nft_ct, which the test of the firewall needs",
		evidence: "nft_ct is neither",
	},
	{
		name: "no IP in IP",
		host: realServer,
		mode: "tun",
		make: func(w *ward) {
			w.setMSS(1440)
			w.keepOnlyModules("nf_tables")
		},
		want:     []string{"module-missing", "tunnel-missing"},
		title:    "this kernel has no module ipip, which TUN service web needs",
		evidence: "ipip is neither",
	},
	{
		name: "no GRE",
		host: realServer,
		mode: "gre",
		make: func(w *ward) {
			w.setMSS(1400)
			w.keepOnlyModules("ipip", "nf_tables")
		},
		want:     []string{"module-missing", "tunnel-missing"},
		title:    "this kernel has no module ip_gre, which TUN service web needs",
		evidence: "ip_gre is neither",
	},
}

func TestFaultsOfTheKernelAreFound(t *testing.T) {
	testenv.HostOnly(t)
	playAll(t, kernelFaults)
}
