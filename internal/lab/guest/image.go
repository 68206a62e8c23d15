package guest

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"maps"
	"os"
	"path"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/cpio"
)

const (
	initPath   = "/init"
	programDir = "/usr/bin/"
)

// usrLinks lists the paths that are links to the directories of the same name in /usr.
var usrLinks = [...]string{"/bin", "/sbin", "/lib", "/lib64"}

// emptyDirs lists the directories that always exist. The init process mounts file systems on some of them.
var emptyDirs = [...]string{
	"/dev", "/etc", "/proc", "/root", "/run", "/sys", "/tmp",
	"/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/var/cache", "/var/lib", "/var/log", "/var/tmp",
}

// hostTables lists the host's files with user names, protocol names and library paths. The VM gets a copy of each file
// that exists.
var hostTables = [...]string{
	"/etc/group", "/etc/ld.so.cache", "/etc/nsswitch.conf", "/etc/passwd", "/etc/protocols", "/etc/services",
}

// entry is a file, link or directory in the image.
type entry struct {
	mode fs.FileMode
	host string // the host file that provides the contents, if any
	text string // otherwise the contents, or the target of a symbolic link
}

// symlink returns a symbolic link.
func symlink(target string) entry { return entry{mode: fs.ModeSymlink | fs.ModePerm, text: target} }

// image is the VM's root file system, by path. It has no entry for the root itself.
type image map[string]entry

// newImage creates the root file system. It contains the given executable as init, the kernel's modules and the
// caller's files.
func newImage(executable string, kernel Kernel, files Files) (image, error) {
	img := image{}
	for _, dir := range usrLinks {
		img[dir] = symlink("usr" + dir)
	}
	for _, dir := range emptyDirs {
		img.addDir(dir)
	}
	img["/var/run"] = symlink("../run")

	baseFiles := Files{}
	if err := baseFiles.addLibraries(executable); err != nil {
		return nil, err
	}
	for _, table := range hostTables {
		if _, given := files[table]; !given && isFile(table) {
			baseFiles[table] = table
		}
	}
	baseFiles[Self(executable)] = executable
	guestModules := path.Join("/lib/modules", kernel.Release)
	baseFiles[guestModules] = kernel.Modules

	for _, set := range []Files{baseFiles, files} {
		for _, guestPath := range slices.Sorted(maps.Keys(set)) {
			if err := img.add(guestPath, set[guestPath]); err != nil {
				return nil, fmt.Errorf("adding %s to the VM: %w", guestPath, err)
			}
		}
	}
	img[initPath] = symlink(Self(executable))
	if _, exists := img["/etc/hosts"]; !exists {
		img["/etc/hosts"] = entry{mode: 0o644, text: "127.0.0.1 localhost guest\n::1 localhost\n"}
	}
	return img, nil
}

// Self returns the VM's path of the executable that calls RunAll.
func Self(executable string) string { return programDir + filepath.Base(executable) }

// add adds a file or directory of the host.
func (img image) add(guestPath, host string) error {
	if !path.IsAbs(guestPath) {
		return errors.New("not an absolute path")
	}
	root, err := filepath.EvalSymlinks(host)
	if err != nil {
		return err
	}
	resolved := inUsr(path.Clean(guestPath))
	return img.copy(resolved, root)
}

// copy adds a file of the host, or a directory with everything below it. It follows no links.
func (img image) copy(guestPath, file string) error {
	info, err := os.Lstat(file)
	switch {
	case err != nil:
		return err
	case info.Mode().IsRegular():
		return img.put(guestPath, entry{mode: info.Mode().Perm(), host: file})
	case info.Mode().Type() == fs.ModeSymlink:
		target, readErr := os.Readlink(file)
		putErr := img.put(guestPath, symlink(target))
		return cmp.Or(readErr, putErr)
	case info.IsDir():
		return img.copyDir(guestPath, file)
	}
	return nil // omit sockets and devices
}

// copyDir adds a directory of the host with everything below it. It continues after an error, and returns all errors.
func (img image) copyDir(guestPath, hostDir string) error {
	img.addDir(guestPath)
	children, err := os.ReadDir(hostDir)
	for _, child := range children {
		guestChild := path.Join(guestPath, child.Name())
		hostChild := filepath.Join(hostDir, child.Name())
		childErr := img.copy(guestChild, hostChild)
		err = errors.Join(err, childErr)
	}
	return err
}

// put adds an entry and its parents. Adding the same file twice is allowed.
func (img image) put(guestPath string, e entry) error {
	if old, exists := img[guestPath]; exists && old != e {
		return fmt.Errorf("%s already exists, from %s%s", guestPath, old.host, old.text)
	}
	img.addDir(path.Dir(guestPath))
	img[guestPath] = e
	return nil
}

// addDir adds a directory and its parents, unless they exist.
func (img image) addDir(guestPath string) {
	for ; guestPath != "/"; guestPath = path.Dir(guestPath) {
		if _, exists := img[guestPath]; !exists {
			img[guestPath] = entry{mode: fs.ModeDir | 0o755}
		}
	}
}

// inUsr resolves the links in the list usrLinks, so that /bin/sh becomes /usr/bin/sh.
func inUsr(guestPath string) string {
	for _, dir := range usrLinks {
		if guestPath == dir || strings.HasPrefix(guestPath, dir+"/") {
			return "/usr" + guestPath
		}
	}
	return guestPath
}

// write writes the image as a cpio archive, parents first, and returns its size. It does not
// compress the archive, because decompression on the emulated processor takes longer than
// writing more data on the host.
func (img image) write(w io.Writer) (size int64, err error) {
	for _, guestPath := range slices.Sorted(maps.Keys(img)) {
		n, err := img[guestPath].write(w, guestPath)
		if err != nil {
			return 0, fmt.Errorf("adding %s to an archive: %w", guestPath, err)
		}
		size += int64(n)
	}
	n, err := cpio.Write(w, cpio.Trailer, 0, nil)
	return size + int64(n), err
}

func (e entry) write(w io.Writer, guestPath string) (int, error) {
	if e.host == "" {
		return cpio.Write(w, guestPath, e.mode, []byte(e.text))
	}
	contents, err := os.ReadFile(e.host)
	if err != nil {
		return 0, err
	}
	return cpio.Write(w, guestPath, e.mode, contents)
}
