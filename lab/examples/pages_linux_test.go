package examples

import (
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The commands for OpenRC add their files, and keep what the folders contain.
func TestOpenRCCommandsOnlyAddFiles(t *testing.T) {
	s := newSite(t)
	files, _, _ := strings.Cut(testenv.Commands(t, "docs/install.md", "rc-update"), "rc-update")
	s.host("web1").run("mount -t tmpfs sbin /usr/sbin; touch /usr/sbin/sshd; mkdir -p /etc/init.d /run/unpacked/usr/sbin; cd /run/unpacked\n" +
		"cp '" + s.haldir + "' usr/sbin/haldir; cp '" + testenv.Path(t, "etc/examples") + "'/* .\n" + files +
		"\n/usr/sbin/haldir version; test -x /etc/init.d/haldir; ls /usr/sbin/sshd /etc/haldir/haldir.toml")
}

func TestCommandsEncryptAndExtendThePairKey(t *testing.T) {
	testenv.Long(t)
	testenv.Program(t, "systemd", "systemd-creds")
	h := newSite(t).host("lvs1")
	disk, err := os.MkdirTemp("/var/tmp", "haldir-test-") // systemd keeps its own key on no temporary file system
	testenv.Must(t, err)
	defer func() { _ = os.RemoveAll(disk) }()
	h.run("mkdir /var/lib/systemd; mount --bind " + disk + " /var/lib/systemd; echo 0123456789abcdef0123456789abcdef >/etc/machine-id\n" + testenv.Commands(t, "docs/vrrp.md", "haldir pair key"))
	want := h.run("haldir pair key >/run/new.key; cat /run/new.key /etc/haldir/pair.key")
	h.run("cd /run\n" + testenv.Commands(t, "docs/operation.md", "systemd-creds encrypt") + testenv.Commands(t, "docs/operation.md", "systemd-creds decrypt"))
	if got := h.run("test ! -e /etc/haldir/pair.key; systemd-creds decrypt --name=pair.key /etc/haldir/pair.key.cred 2>/dev/null"); got != want {
		t.Errorf("the credential has\n%s\nwant\n%s", got, want)
	}
}
