package guest

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
)

// The layout of an unpacked kernel.
const (
	imageName  = "vmlinuz"
	modulesDir = "lib/modules"
)

// moduleFiles lists the path prefixes of the modules to keep. These are the modules for networking between namespaces,
// the drivers for the virtio-serial port, and their dependencies.
var moduleFiles = [...]string{
	"kernel/arch/x86/crypto/", "kernel/crypto/", "kernel/lib/",
	"kernel/drivers/char/virtio_console.",
	"kernel/drivers/virtio/virtio.", "kernel/drivers/virtio/virtio_ring.", "kernel/drivers/virtio/virtio_pci",
	"kernel/drivers/net/bonding/", "kernel/drivers/net/dummy.", "kernel/drivers/net/ifb.", "kernel/drivers/net/ipvlan/",
	"kernel/drivers/net/macvlan.", "kernel/drivers/net/macvtap.", "kernel/drivers/net/nlmon.", "kernel/drivers/net/tap.",
	"kernel/drivers/net/team/", "kernel/drivers/net/tun.", "kernel/drivers/net/veth.",
	"kernel/drivers/net/vrf.", "kernel/drivers/net/vxlan/",
	"kernel/net/802/", "kernel/net/8021q/", "kernel/net/bridge/", "kernel/net/core/", "kernel/net/ife/",
	"kernel/net/ipv4/", "kernel/net/ipv6/", "kernel/net/key/", "kernel/net/llc/", "kernel/net/netfilter/",
	"kernel/net/netlink/", "kernel/net/packet/", "kernel/net/psample/", "kernel/net/sched/", "kernel/net/sctp/",
	"kernel/net/tls/", "kernel/net/unix/", "kernel/net/xfrm/",
}

// unpackKernel unpacks the kernel and its modules from a Debian package to a new directory, and
// indexes the modules. The files are on disk when it returns.
func unpackKernel(ctx context.Context, deb, dir string) error {
	extracted := deb + ".d"
	if _, err := run(ctx, "", "dpkg-deb", "--extract", deb, extracted); err != nil {
		return err
	}
	patterns := []string{
		"boot/vmlinuz-*",
		// The modules are in one of these two places.
		modulesDir + "/*",
		"usr/" + modulesDir + "/*",
	}
	var found []string
	for _, pattern := range patterns {
		names, _ := filepath.Glob(filepath.Join(extracted, pattern))
		found = append(found, names...)
	}
	if len(found) != 2 {
		return fmt.Errorf("the package has %q, not one kernel and its modules", found)
	}
	extractedImage := found[0]
	extractedModules := found[1]

	release := filepath.Base(extractedModules)
	modules := filepath.Join(dir, modulesDir, release)
	err := errors.Join(
		os.MkdirAll(filepath.Dir(modules), 0o755),
		os.Rename(extractedImage, filepath.Join(dir, imageName)),
		os.Rename(extractedModules, modules),
		// depmod looks for the modules below lib or usr/lib, depending on the distribution.
		os.Symlink(".", filepath.Join(dir, "usr")),
	)
	if err != nil {
		return err
	}

	err = filepath.WalkDir(modules, func(file string, entry fs.DirEntry, err error) error {
		if err != nil || entry.IsDir() {
			return err
		}
		relative := strings.TrimPrefix(file, modules+"/")
		if !wanted(relative) {
			return os.Remove(file)
		}
		return stripModule(ctx, file)
	})
	if err != nil {
		return err
	}

	depmod, err := LookProgram("depmod")
	if err != nil {
		return err
	}
	if _, err := run(ctx, "", depmod, "-b", dir, release); err != nil {
		return err
	}
	// Write the files to the disk, so that a later rename never exposes a partial tree.
	_, err = run(ctx, "", "sync", "--file-system", dir)
	return err
}

// wanted reports whether to keep a file in the modules directory.
func wanted(name string) bool {
	if strings.HasPrefix(name, "modules.") { // for depmod
		return true
	}
	return slices.ContainsFunc(moduleFiles[:], func(prefix string) bool {
		return strings.HasPrefix(name, prefix)
	})
}

// stripModule decompresses a module, and removes its signature. Decompressing and verifying modules would be slow on
// the emulated processor: 100 ms for each signed module.
func stripModule(ctx context.Context, file string) error {
	if name, compressed := strings.CutSuffix(file, ".xz"); compressed {
		if _, err := run(ctx, "", "xz", "--decompress", file); err != nil {
			return err
		}
		file = name
	}
	if filepath.Ext(file) != ".ko" {
		return nil
	}
	module, err := os.ReadFile(file)
	if err != nil {
		return err
	}
	unsigned := withoutSignature(module)
	return os.Truncate(file, int64(len(unsigned)))
}
