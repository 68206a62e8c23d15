//go:build machines

package examples

import (
	"fmt"
	"net/netip"
	"os"
	"os/exec"
	"path/filepath"
	"strings"

	"github.com/haldir-lb/haldir/internal/lab/emulation"
	"github.com/haldir-lb/haldir/internal/lab/tsc"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// guest is an emulated machine that boots Debian from a disk of its own.
type guest struct {
	site   *site
	name   string
	cables []cable // of eth0, eth1 and so on
	folder string  // has its disk, and the log of its console
	qemu   *testsite.Daemon
	admin  host // reaches it by SSH
}

// cable leads to a switch, whose network is a /24.
type cable struct {
	lan     string
	address netip.Addr
	gateway string // empty if there is none
}

// diskFolder has the disk, kernel and initrd that test/scripts/test-machines has made.
var diskFolder = os.Getenv("HALDIR_TEST_DISK")

// addGuest adds a machine that is switched off. The files are added to its disk. Its switches must exist.
func (s *site) addGuest(name string, admin host, files map[string]string, cables ...cable) *guest {
	g := &guest{site: s, name: name, cables: cables, folder: s.TempDir(), admin: admin}
	g.inFolder("cp --sparse=always '" + diskFolder + "/disk' .")
	for i, c := range cables {
		s.Switches.Run(fmt.Sprintf("ip tuntap add %[1]s mode tap; ip link set %[1]s master %s up", g.port(i), c.lan))
	}
	g.addFile("/etc/hostname", name+"\n")
	for path, text := range files {
		g.addFile(path, text)
	}
	s.hosts[name] = host{shell: g, reboot: g.reboot, site: s, name: name}
	return g
}

func (g *guest) port(number int) string { return fmt.Sprint(g.name, ".eth", number) }

// addFile writes a new file to the disk. Only root may read it, as SSH and the network managers require, except for
// the names of hosts.
func (g *guest) addFile(path, text string) {
	mode := os.FileMode(0o600)
	if path == "/etc/hosts" || path == "/etc/hostname" {
		mode = 0o644
	}
	testenv.Must(g.site, os.WriteFile(g.folder+"/file", []byte(text), mode))
	// debugfs succeeds even if its request fails.
	g.inFolder(fmt.Sprintf("debugfs -w -R 'write file %[1]s' disk; debugfs -R 'cat %[1]s' disk | cmp - file; rm file", path))
}

func (g *guest) inFolder(script string) {
	cmd := exec.Command("bash", "-ec", script)
	cmd.Dir = g.folder
	if out, err := cmd.CombinedOutput(); err != nil {
		g.site.Fatalf("%s: %v\n%s", script, err, out)
	}
}

// withPriority shields a machine from other work, because it follows the clock of the host. If the scheduler shares time
// among sessions, only the weight of the session counts.
const withPriority = `setsid nice -n -10 sh -c 'echo -10 >/proc/self/autogroup; exec "$@"' sh`

// idleUnits have no bearing on the network, but take a fifth of an emulated boot.
var idleUnits = []string{
	"dev-hugepages.mount", "dev-mqueue.mount", "sys-fs-fuse-connections.mount",
	"sys-kernel-config.mount", "sys-kernel-debug.mount", "sys-kernel-tracing.mount",
	"getty.target", "modprobe@.service", "systemd-binfmt.service", "systemd-random-seed.service",
	"systemd-sysusers.service", "systemd-update-utmp.service",
}

// powerOn starts QEMU beside the switches, so that it ends with them. QEMU takes the place of the boot loader.
func (g *guest) powerOn() {
	parameters := "root=/dev/vda console=ttyS0 quiet net.ifnames=0 systemd.default_timeout_start_sec=300 " +
		emulation.KernelParameters + " " + emulation.CoarseTimers + " " + emulation.NoMemoryCgroup
	if khz, known := tsc.KHz(); known {
		parameters += fmt.Sprint(" tsc_early_khz=", khz)
	}
	for _, unit := range idleUnits {
		parameters += " systemd.mask=" + unit
	}
	command := []string{
		withPriority,
		"qemu-system-x86_64 -nodefaults -no-user-config -display none -no-reboot",
		"-accel tcg -machine q35 -m 768 -cpu " + emulation.Processor,
		fmt.Sprintf("-kernel '%[1]s/vmlinuz' -initrd '%[1]s/initrd.img' -append '%s'", diskFolder, parameters),
		fmt.Sprintf("-drive 'file=%[1]s/disk,format=raw,if=virtio,cache=unsafe' -serial 'file:%[1]s/console'", g.folder),
	}
	for i, c := range g.cables {
		mac := fmt.Sprintf("02:00:% x", c.address.AsSlice())
		command = append(command,
			fmt.Sprintf("-netdev tap,id=eth%d,ifname=%s,script=no,downscript=no", i, g.port(i)),
			fmt.Sprintf("-device virtio-net-pci,netdev=eth%d,romfile=,mac=%s", i, strings.ReplaceAll(mac, " ", ":")))
	}
	g.qemu = g.site.Switches.Start(strings.Join(command, " "))
}

// cutPower ends the machine without a last packet. The caches of its kernel are lost.
func (g *guest) cutPower() {
	g.qemu.Kill()
	g.disconnect()
}

// disconnect closes the SSH connection that all scripts share.
func (g *guest) disconnect() { _, _ = g.admin.Try("ssh -O exit " + g.name) } // it fails if there is none

// awaitBoot waits until systemd has started all units, and none has failed.
func (g *guest) awaitBoot() {
	g.site.hosts[g.name].await("systemctl is-system-running --wait || systemctl --failed", "running")
}

// reboot starts a new QEMU, because the old one would need a minute to discard the code that it has translated.
func (g *guest) reboot() {
	g.site.hosts[g.name].run("reboot")
	g.disconnect()
	testenv.Must(g.site, g.qemu.Wait())
	g.powerOn()
	g.awaitBoot()
	g.site.Logf("%s has rebooted", g.name)
}

// Try runs a script as root. The script ends at the first error.
func (g *guest) Try(script string) (string, error) {
	return g.admin.Try(fmt.Sprintf("timeout %.f ssh -n %s %s", g.site.Patience.Seconds(), g.name, quoted("set -e\n"+script)))
}

func (g *guest) Write(name, text string, mode os.FileMode) {
	g.site.Helper()
	g.site.hosts[g.name].run(fmt.Sprintf("printf %%s %s | install -D -m %o /dev/stdin %s", quoted(text), mode, name))
}

// logEnd logs the last lines of the console and of haldir.
func (g *guest) logEnd() {
	console, _ := exec.Command("tail", "-n", "10", filepath.Join(g.folder, "console")).CombinedOutput()
	journal, _ := g.Try("journalctl --no-pager --output short-precise --lines 60 --unit 'haldir*'")
	g.site.Logf("%s:\n%s\n%s", g.name, console, journal)
}
