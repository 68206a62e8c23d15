package guest

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"sync"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// CacheVariable is the environment variable with the directory for kernels. The default is
// /var/cache/haldir/guest for root, and haldir/guest in the user's cache directory for others.
const CacheVariable = "HALDIR_GUEST_CACHE"

// DefaultKernel is the default series of kernels.
const DefaultKernel = "6.1"

// cacheVersion is the version of the cache's format. Change it together with the unpacked files, so
// that old caches are not used.
const cacheVersion = "v2"

const qemuProgram = "qemu-system-x86_64"

// supported is true if the VM can run the programs of this machine.
const supported = runtime.GOARCH == "amd64"

// ErrUnprepared means that something the VM needs is missing and couldn't be installed. The first line of the message
// says what, and further lines give the details. [Remedy] returns a command to suggest.
var ErrUnprepared = errors.New("can't set up the VM")

// Kernel is an unpacked kernel.
type Kernel struct {
	Release string // as in uname -r
	Image   string // path of the bzImage
	Modules string // path of the modules and their index: lib/modules/RELEASE
}

// Prepare ensures that QEMU and kmod are installed and that the cache contains a kernel of the given series, such as
// "6.1"; an empty series means DefaultKernel. If the cache has none, it downloads the newest one in the machine's
// package sources, or else that of Debian. An interrupted download leaves no partial kernel. As root, Prepare installs
// the packages qemu-system-x86 and kmod if they are missing. It never installs a kernel. RunAll calls Prepare.
func Prepare(ctx context.Context, series string, progress Progress) (Kernel, error) {
	series = cmp.Or(series, DefaultKernel)
	if !supported {
		return Kernel{}, fmt.Errorf("%w: this is %s/%s, but the VM can only run x86-64 Linux binaries",
			ErrUnprepared, runtime.GOOS, runtime.GOARCH)
	}
	unlock := lock(ctx, progress)
	defer unlock()

	if err := prepareProgram(ctx, progress, qemuProgram, "qemu-system-x86", "QEMU for x86-64"); err != nil {
		return Kernel{}, err
	}
	if err := prepareProgram(ctx, progress, "depmod", "kmod", "kmod"); err != nil {
		return Kernel{}, err
	}

	cache, err := cacheDir()
	if err != nil {
		return Kernel{}, err
	}
	cache = filepath.Join(cache, cacheVersion)
	kernel, err := openKernel(filepath.Join(cache, series))
	if err == nil {
		return kernel, nil
	}
	if !errors.Is(err, fs.ErrNotExist) {
		return Kernel{}, err
	}
	if err := fetchKernel(ctx, cache, series, progress); err != nil {
		return Kernel{}, err
	}
	return openKernel(filepath.Join(cache, series))
}

// lock waits until no other process prepares a VM, because apt fails while another apt runs. If it cannot create the
// lock file, it does not wait: a read-only cache may already have the kernel, and if not, fetchKernel reports the
// reason.
func lock(ctx context.Context, progress Progress) (unlock func()) {
	cache, err := cacheDir()
	if err == nil {
		err = os.MkdirAll(cache, 0o755)
	}
	if err != nil {
		return func() {}
	}
	file, err := os.OpenFile(filepath.Join(cache, "lock"), os.O_CREATE|os.O_RDWR, 0o600)
	if err != nil {
		return func() {}
	}
	announce := sync.OnceFunc(func() {
		progress.begin("waiting for another process that is preparing a VM")
	})
	for {
		err := syscall.Flock(int(file.Fd()), syscall.LOCK_EX|syscall.LOCK_NB)
		lockedByOther := errors.Is(err, syscall.EWOULDBLOCK)
		if !lockedByOther {
			break
		}
		announce()
		if err := syncx.Sleep(ctx, 100*time.Millisecond); err != nil {
			break // the caller's next step reports that ctx has ended
		}
	}
	return func() { file.Close() }
}

func cacheDir() (string, error) {
	if dir := os.Getenv(CacheVariable); dir != "" {
		return filepath.Abs(dir)
	}
	if os.Geteuid() == 0 {
		return "/var/cache/haldir/guest", nil
	}
	dir, err := os.UserCacheDir()
	if err != nil {
		return "", fmt.Errorf("finding a directory for the VM's kernel (set %s): %w", CacheVariable, err)
	}
	return filepath.Join(dir, "haldir", "guest"), nil
}

// openKernel opens an unpacked kernel. It returns fs.ErrNotExist if there is none.
func openKernel(dir string) (Kernel, error) {
	// The name of a series is a link, which can change while a VM runs.
	dir, err := filepath.EvalSymlinks(dir)
	if err != nil {
		return Kernel{}, err
	}
	image := filepath.Join(dir, imageName)
	if _, err := os.Stat(image); err != nil {
		return Kernel{}, err
	}
	modules, err := onlyFile(filepath.Join(dir, modulesDir, "*"))
	if err != nil {
		return Kernel{}, fmt.Errorf("opening the VM's kernel: %w; remove %s", err, dir)
	}
	return Kernel{Release: filepath.Base(modules), Image: image, Modules: modules}, nil
}

// prepareProgram installs the Debian package pkg if the program is missing. On systems without apt-get it returns an
// error that names the software.
func prepareProgram(ctx context.Context, progress Progress, program, pkg, software string) error {
	if hasProgram(program) {
		return nil
	}
	if !hasProgram("apt-get") {
		return fmt.Errorf("%w: this system has no apt-get to install %s", ErrUnprepared, software)
	}
	if os.Geteuid() != 0 {
		return fmt.Errorf("%w: only root can install the package %s", ErrUnprepared, pkg)
	}
	if err := install(ctx, progress, pkg); err != nil {
		return fmt.Errorf("%w: apt could not install %s\n%w", ErrUnprepared, pkg, err)
	}
	return nil
}

// fetchKernel downloads a kernel to cache/PACKAGE and links cache/SERIES to it.
func fetchKernel(ctx context.Context, cache, series string, progress Progress) error {
	for _, program := range []string{"apt-get", "apt-cache", "dpkg-deb"} {
		if !hasProgram(program) {
			return fmt.Errorf("%w: no kernel in %s, and this system has no %s to fetch one from Debian\n"+
				"copy that directory from a Debian machine, or use a kernel with ip_vs",
				ErrUnprepared, filepath.Join(cache, series), program)
		}
	}
	if err := os.MkdirAll(cache, 0o755); err != nil {
		return fmt.Errorf("creating the cache for the VM's kernels (set %s for another directory): %w", CacheVariable, err)
	}
	removeLeftovers(cache)
	work, err := os.MkdirTemp(cache, workPrefix)
	if err != nil {
		return fmt.Errorf("creating the cache for the VM's kernels: %w", err)
	}
	defer os.RemoveAll(work)

	name, file, err := download(ctx, work, series, progress)
	if err != nil {
		return fmt.Errorf("%w: apt could not download Linux %s\n%w", ErrUnprepared, series, err)
	}
	progress.begin("unpacking " + name)
	tree := filepath.Join(work, "tree")
	if err := unpackKernel(ctx, file, tree); err != nil {
		return fmt.Errorf("%w: unpacking %s: %w", ErrUnprepared, name, err)
	}

	err = os.Rename(tree, filepath.Join(cache, name))
	stored := err == nil || errors.Is(err, fs.ErrExist) // another process may have added the same tree already
	if stored {
		link := filepath.Join(work, "link")
		linkErr := os.Symlink(name, link)
		renameErr := os.Rename(link, filepath.Join(cache, series))
		err = cmp.Or(linkErr, renameErr)
	}
	if err != nil {
		return fmt.Errorf("storing the VM's kernel: %w", err)
	}
	return nil
}

// download downloads the newest kernel of a series to dir. It returns the name of the package, and its file.
func download(ctx context.Context, dir, series string, progress Progress) (name, file string, err error) {
	progress.begin("looking up Debian's newest kernel " + series)
	name, err = kernelPackage(ctx, dir, series)
	if err != nil && ctx.Err() == nil { // the machine's own lists may be missing or outdated
		name, err = refresh(ctx, dir, series)
	}
	if err != nil {
		return "", "", err
	}
	progress.begin("downloading " + name)
	_, err = apt(ctx, dir, "apt-get", "download", "-q", name)
	if err != nil && ctx.Err() == nil { // the mirror has replaced the package
		name, err = refresh(ctx, dir, series)
		if err == nil {
			_, err = apt(ctx, dir, "apt-get", "download", "-q", name)
		}
	}
	if err != nil {
		return "", "", err
	}
	file, err = onlyFile(filepath.Join(dir, "*.deb"))
	return name, file, err
}

// workPrefix is the prefix of temporary directories.
const workPrefix = "work-"

// removeLeftovers removes temporary directories of interrupted runs, once they are so old that
// no run can still use them.
func removeLeftovers(cache string) {
	const maxAge = 6 * time.Hour
	entries, _ := os.ReadDir(cache)
	for _, entry := range entries {
		if !strings.HasPrefix(entry.Name(), workPrefix) {
			continue
		}
		info, err := entry.Info()
		if err == nil && time.Since(info.ModTime()) > maxAge {
			_ = os.RemoveAll(filepath.Join(cache, entry.Name()))
		}
	}
}

// onlyFile returns the file that matches a pattern, if there is exactly one.
func onlyFile(pattern string) (string, error) {
	files, err := filepath.Glob(pattern)
	if len(files) == 1 {
		return files[0], nil
	}
	if err != nil {
		return "", err
	}
	return "", fmt.Errorf("%d files match %s, not 1", len(files), pattern)
}
