package guest

import (
	"bytes"
	"encoding/json"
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

	"github.com/haldir-lb/haldir/lab/guest/internal/cpio"
	"github.com/haldir-lb/haldir/lab/guest/internal/wire"
)

const (
	initPath   = "/init"
	programDir = "/usr/bin/"
)

// merged are links to the directories of the same name in /usr.
var merged = [...]string{"/bin", "/sbin", "/lib", "/lib64"}

// emptyDirs always exist. The init process mounts file systems on some of them.
var emptyDirs = [...]string{
	"/dev", "/etc", "/proc", "/root", "/run", "/sys", "/tmp",
	"/usr/bin", "/usr/sbin", "/usr/lib", "/usr/lib64", "/var/cache", "/var/lib", "/var/log", "/var/tmp",
}

// hostTables are files of the host with the names of users and protocols and the paths of
// libraries. The guest gets those that exist.
var hostTables = [...]string{
	"/etc/group", "/etc/ld.so.cache", "/etc/nsswitch.conf", "/etc/passwd", "/etc/protocols", "/etc/services",
}

// entry is a file, link or directory in the image. Exactly one source is set, or none for a
// directory.
type entry struct {
	mode   fs.FileMode
	host   string // a file of the host
	text   []byte // contents
	target string // of a symbolic link
}

// image is the guest's root file system, by path.
type image map[string]entry

// newImage creates the root file system: executable as init, the kernel's modules, the plan and the
// caller's files.
func newImage(executable string, kernel Kernel, plan wire.Plan, files Files) (image, error) {
	text, err := json.Marshal(plan)
	if err != nil {
		return nil, err
	}
	img := image{"/": {mode: fs.ModeDir | 0o755}}
	for _, dir := range merged {
		img[dir] = entry{mode: fs.ModeSymlink, target: "usr" + dir}
	}
	for _, dir := range emptyDirs {
		img.dir(dir)
	}
	img["/var/run"] = entry{mode: fs.ModeSymlink, target: "../run"}
	needs := Files{}
	if err := needs.addLibraries(executable); err != nil {
		return nil, err
	}
	for _, table := range hostTables {
		if _, given := files[table]; !given && isFile(table) {
			needs[table] = table
		}
	}
	needs[Self(executable)] = executable
	needs[path.Join("/lib/modules", kernel.Release)] = kernel.Modules
	for _, set := range []Files{needs, files} {
		for _, at := range slices.Sorted(maps.Keys(set)) {
			if err := img.add(at, set[at]); err != nil {
				return nil, fmt.Errorf("adding %s to the guest: %w", at, err)
			}
		}
	}
	img[initPath] = entry{mode: fs.ModeSymlink, target: Self(executable)}
	img[wire.PlanPath] = entry{mode: 0o644, text: text}
	if _, there := img["/etc/hosts"]; !there {
		img["/etc/hosts"] = entry{mode: 0o644, text: []byte("127.0.0.1 localhost guest\n::1 localhost\n")}
	}
	return img, nil
}

// Self returns the guest's path of the executable that calls RunAll.
func Self(executable string) string { return programDir + filepath.Base(executable) }

// add adds a file or directory of the host.
func (img image) add(at, host string) error {
	if !path.IsAbs(at) {
		return errors.New("not an absolute path")
	}
	at = inUsr(path.Clean(at))
	root, err := filepath.EvalSymlinks(host)
	if err != nil {
		return err
	}
	return filepath.WalkDir(root, func(file string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		rel, err := filepath.Rel(root, file)
		if err != nil {
			return err
		}
		return img.addOne(path.Join(at, filepath.ToSlash(rel)), file, d)
	})
}

func (img image) addOne(at, file string, d fs.DirEntry) error {
	switch {
	case d.IsDir():
		img.dir(at)
		return nil
	case d.Type() == fs.ModeSymlink:
		target, err := os.Readlink(file)
		if err != nil {
			return err
		}
		return img.put(at, entry{mode: fs.ModeSymlink, target: target})
	case d.Type().IsRegular():
		info, err := d.Info()
		if err != nil {
			return err
		}
		return img.put(at, entry{mode: info.Mode().Perm(), host: file})
	}
	return nil // omit sockets and devices
}

// put adds an entry and its parents. Adding the same file twice is allowed.
func (img image) put(at string, e entry) error {
	if old, there := img[at]; there && (old.host != e.host || old.target != e.target) {
		return fmt.Errorf("%s already exists, from %s%s", at, old.host, old.target)
	}
	img.dir(path.Dir(at))
	img[at] = e
	return nil
}

func (img image) dir(at string) {
	for ; at != "/"; at = path.Dir(at) {
		if _, there := img[at]; !there {
			img[at] = entry{mode: fs.ModeDir | 0o755}
		}
	}
}

// inUsr resolves the links in merged.
func inUsr(at string) string {
	for _, dir := range merged {
		if at == dir || strings.HasPrefix(at, dir+"/") {
			return "/usr" + at
		}
	}
	return at
}

// write writes the image as a cpio archive, parents first, and returns its size. It does not
// compress the archive, because decompression on the emulated processor takes longer than
// writing more data on the host.
func (img image) write(w io.Writer) (int64, error) {
	archive := cpio.NewWriter(w)
	for _, at := range slices.Sorted(maps.Keys(img)) {
		if at == "/" {
			continue
		}
		if err := img[at].write(archive, at); err != nil {
			return 0, err
		}
	}
	err := archive.Close()
	return archive.Size(), err
}

func (e entry) write(archive *cpio.Writer, at string) error {
	switch {
	case e.mode.IsDir():
		return archive.Dir(at, e.mode)
	case e.mode.Type() == fs.ModeSymlink:
		return archive.Symlink(at, e.target)
	case e.host == "":
		return archive.File(at, e.mode, int64(len(e.text)), bytes.NewReader(e.text))
	}
	f, err := os.Open(e.host)
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	return archive.File(at, e.mode, info.Size(), f)
}
