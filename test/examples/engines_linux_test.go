//go:build machines

package examples

import (
	"fmt"
	"net/netip"
	"os"
	"strings"

	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// containerFiles is the folder with the images and examples that test/scripts/test-containers has made.
var containerFiles = os.Getenv("HALDIR_TEST_FILES")

// dockerHost boots a guest with Docker. The host admin reaches it by SSH.
func (s *site) dockerHost(name, address string, admin host) host {
	admin.run("cp -r " + quoted(containerFiles) + " /run/files")
	admin.run("mount -t tmpfs -o mode=700 root /root; ssh-keygen -q -t ed25519 -N '' -f /run/key")
	admin.Write("/root/.ssh/config", sshConfig+sharedConnections+"IdentityFile /run/key\nHostName "+address, 0o600)
	files := map[string]string{
		"/root/.ssh/authorized_keys":     admin.run("cat /run/key.pub") + "\n",
		"/etc/network/interfaces.d/eth0": "auto eth0\niface eth0 inet static\n\taddress " + address + "/24\n",
	}
	g := s.addGuest(name, admin, files, cable{lan: "lan", address: netip.MustParseAddr(address)})
	g.powerOn()
	g.awaitBoot()
	admin.run("scp /run/files/* " + name + ":")
	s.Logf("a shell on %s: %s ssh %[1]s", name, strings.Join(admin.Enter(), " "))
	h := s.hosts[name]
	// A real reboot takes minutes. For the containers it is a new start of Docker, without their files in /run.
	h.reboot = func() { h.run("systemctl stop docker; rm -r /run/haldir; systemctl start docker") }
	return h
}

// bootPodmanSystem runs as process 1 of new namespaces. It starts systemd on a copy of the system $1, with the files of
// the folder $2 in the home of root. The kernel is shared, so only the parameters of the network are writable. The
// containers get no cgroups, because the kernel may have no controllers to spare.
const bootPodmanSystem = `
cd /run
mkdir -p upper work root containers
mount -t overlay overlay -o "lowerdir=$1,upperdir=upper,workdir=work" root
cd root
cp -n "$2"/* root/
echo 127.0.0.1 localhost >etc/hosts
ln -sf /dev/null etc/systemd/system/systemd-modules-load.service
install /dev/stdin usr/local/bin/crun <<'END'
#!/bin/bash
exec /usr/bin/crun "${@/#--systemd-cgroup/--cgroup-manager=disabled}"
END
cat >etc/containers/containers.conf <<END
[containers]
default_ulimits = ["nofile=10000:10000", "nproc=5000:5000"]
[engine]
runtimes = { crun = ["/usr/local/bin/crun"] }
END
mount --mkdir --bind ../containers var/lib/containers
mount -t proc proc proc
mount --bind proc/sys/net proc/sys/net
mount --rbind proc/sys proc/sys
mount -o remount,bind,ro proc/sys
mount -t sysfs -o ro sysfs sys
mount -t cgroup2 cgroup2 sys/fs/cgroup
mount -t tmpfs -o mode=755 dev dev
cp -a --parents /dev/{null,zero,full,random,urandom,tty,ptmx,net/tun} .
pivot_root . mnt
umount --lazy /mnt
mount --make-rshared /
container=other exec /sbin/init`

// podmanSystem is a Debian with systemd and Podman. It runs in namespaces, with the network and name of a host.
type podmanSystem struct {
	outer *testsite.Host
	init  *testsite.Daemon
}

const enterPodmanSystem = `nsenter --all --target "$(pgrep --oldest --exact systemd)" env -C /root HOME=/root bash`

// podmanHost boots a podmanSystem.
func (s *site) podmanHost(name, address string) host {
	h := s.host(name).plug("eth0", "lan", address+"/24")
	cgroup := h.run("mount --mkdir -t cgroup2 cgroup2 /run/cgroup; mktemp -d -p /run/cgroup")
	h.Write("/run/boot", bootPodmanSystem, 0o644)
	const unshare = "unshare --mount --pid --ipc --cgroup --fork"
	boot := fmt.Sprintf("echo $$ >%s/cgroup.procs; exec %s bash -e /run/boot %s %s",
		cgroup, unshare, quoted(diskFolder+"/podman"), quoted(containerFiles))
	system := podmanSystem{outer: h.Host, init: h.Start("sh -ec " + quoted(boot))}
	outer := h
	s.Cleanup(func() {
		system.init.Kill()
		outer.await("find "+cgroup+" -type d -delete", "")
	})

	h.shell = system
	awaitBoot := func() { h.await("systemctl is-system-running --wait || systemctl --failed", "running") }
	h.reboot = func() {
		_, _ = system.Try("systemctl poweroff") // the shell may end with the system
		_ = system.init.Wait()                  // process 1 of a namespace ends by a signal
		outer.run("nft flush ruleset")
		system.init.Start()
		awaitBoot()
	}
	awaitBoot()
	s.Logf("a shell on %s: %s sh -c '%s'", name, strings.Join(h.Enter(), " "), enterPodmanSystem)
	return h
}

// Try runs a script in the home of root. The script ends at the first error.
func (p podmanSystem) Try(script string) (string, error) {
	return p.outer.Try(enterPodmanSystem + " -ec " + quoted(script))
}

func (p podmanSystem) Write(name, text string, mode os.FileMode) {
	p.outer.Run(fmt.Sprintf("printf %%s %s | %s -c 'install -D -m %o /dev/stdin %s'",
		quoted(text), enterPodmanSystem, mode, name))
}
