package testenv

import (
	"errors"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/vishvananda/netlink"
)

// Haldir returns the path of the program under test. It builds it, unless HALDIR_BINARY names it.
func Haldir(tb testing.TB) string {
	tb.Helper()
	if program := os.Getenv("HALDIR_BINARY"); program != "" {
		return program
	}
	program := filepath.Join(tb.TempDir(), "haldir")
	build := exec.Command("go", "build", "-o", program, Path(tb, "cmd/haldir"))
	if out, err := build.CombinedOutput(); err != nil {
		tb.Fatalf("building haldir: %v\n%s", err, out)
	}
	return program
}

// NewHost turns a namespace into a machine with a name, its own /etc, an empty /var/lib, and this program as haldir.
func NewHost(tb testing.TB, n *Netns, name, haldir string) *Machine {
	tb.Helper()
	m := NewMachine(tb, n, "/etc")
	// Each further process would slow down the tests in the test VM.
	script := []string{
		"echo " + name + " >/proc/sys/kernel/hostname",
		"echo 127.0.1.1 " + name + " >>/etc/hosts",
		`printf 'empty %s tmpfs mode=755,X-mount.mkdir\n' /etc/haldir /var/lib /var/log /usr/local/sbin >/run/fstab`,
		"mount -a -T /run/fstab",
		"ln -s '" + haldir + "' /usr/local/sbin/haldir",
	}
	m.Run(tb, strings.Join(script, "\n"))
	return m
}

// Cable leads from a port of a switch to an interface of a host.
type Cable struct {
	Switch, Port string
	Interface    string
	MAC          net.HardwareAddr // of the interface; random if nil
	Address      string           // of the interface, such as "192.0.2.1/24"
}

// Plug connects a new interface of a host to a switch in the namespace n. The first cable creates the switch.
func (n *Netns) Plug(tb testing.TB, host *Netns, c Cable) {
	tb.Helper()
	var err error
	n.Do(tb, func() { err = c.add(host) })
	Must(tb, err)
	host.Do(tb, func() { err = SetUp(c.Interface, c.Address) })
	Must(tb, err)
}

func (c Cable) add(host *Netns) error {
	attrs := netlink.NewLinkAttrs()
	attrs.Name = c.Switch
	attrs.Flags = net.FlagUp
	if err := netlink.LinkAdd(&netlink.Bridge{LinkAttrs: attrs}); err != nil && !errors.Is(err, os.ErrExist) {
		return err
	}
	bridge, err := netlink.LinkByName(c.Switch)
	if err != nil {
		return err
	}
	attrs.Name = c.Port
	attrs.MasterIndex = bridge.Attrs().Index
	return netlink.LinkAdd(&netlink.Veth{
		LinkAttrs:        attrs,
		PeerName:         c.Interface,
		PeerHardwareAddr: c.MAC,
		PeerNamespace:    netlink.NsFd(host.Fd()),
	})
}
