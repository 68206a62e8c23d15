package repotest

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The commands for OpenRC add their files, and keep what the folders contain.
func TestOpenRCCommandsOnlyAddFiles(t *testing.T) {
	testenv.Long(t)
	m := testenv.NewMachine(t, testenv.NewNetns(t), "/etc")
	files, _, _ := strings.Cut(testenv.Commands(t, "docs/install.md", "rc-update"), "rc-update")
	m.Run(t, "mount -t tmpfs sbin /usr/sbin; touch /usr/sbin/sshd; mkdir -p /etc/init.d /run/unpacked/usr/sbin; cd /run/unpacked; cp /bin/true usr/sbin/haldir\n"+
		"cp '"+testenv.Path(t, "etc/examples")+"'/* .\n"+files+"\n/usr/sbin/haldir; test -x /etc/init.d/haldir; ls /usr/sbin/sshd /etc/haldir/haldir.toml")
}
