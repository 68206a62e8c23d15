package netif

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// sysctlRoot is the directory of the sysctls. The sysctls below net/ belong to the network namespace of the thread that
// opens them.
const sysctlRoot = "/proc/sys"

// Sysctl is a kernel parameter and a value for it.
type Sysctl struct {
	Path  string `json:"path"` // below /proc/sys, with slashes: "net/ipv4/conf/all/arp_ignore"
	Value string `json:"value"`
}

// String returns "net/ipv4/conf/all/arp_ignore = 1".
func (s Sysctl) String() string { return s.Path + " = " + s.Value }

// ReadSysctl returns the value of a sysctl without the final newline. The path is as in Sysctl.
func ReadSysctl(path string) (string, error) {
	file, err := sysctlFile(path)
	if err != nil {
		return "", fmt.Errorf("reading sysctl %q: %w", path, err)
	}
	data, err := os.ReadFile(file)
	if err != nil {
		return "", fmt.Errorf("reading sysctl %s: %w", path, explainSysctl(err))
	}
	return strings.TrimRight(string(data), "\n"), nil
}

// WriteSysctl sets a sysctl. The path is as in Sysctl.
func WriteSysctl(path, value string) error {
	file, err := sysctlFile(path)
	if err != nil {
		return fmt.Errorf("writing sysctl %q: %w", path, err)
	}
	f, err := os.OpenFile(file, os.O_WRONLY, 0)
	if errors.Is(err, syscall.EROFS) {
		return fmt.Errorf("writing sysctl %s: /proc/sys is mounted read-only, as in an unprivileged container%s: %w",
			path, phrase.Remedyf("set %v on the host", Sysctl{Path: path, Value: value}), syscall.EROFS)
	}
	if err != nil {
		return fmt.Errorf("writing sysctl %s: %w", path, explainSysctl(err))
	}
	_, writeErr := f.WriteString(value)
	closeErr := f.Close()
	if err := errors.Join(writeErr, closeErr); err != nil {
		return fmt.Errorf("writing %q to sysctl %s: %w", value, path, explainSysctl(err))
	}
	return nil
}

func sysctlFile(path string) (string, error) {
	if !fs.ValidPath(path) || path == "." {
		return "", errors.New("not a path below " + sysctlRoot)
	}
	return filepath.Join(sysctlRoot, filepath.FromSlash(path)), nil
}

// explainSysctl removes the file name from an error and adds an explanation.
func explainSysctl(err error) error {
	if pathErr, ok := errors.AsType[*fs.PathError](err); ok {
		err = pathErr.Err
	}
	switch {
	case errors.Is(err, fs.ErrNotExist):
		return fmt.Errorf("this kernel or interface does not have it: %w", err)
	case errors.Is(err, fs.ErrPermission):
		return fmt.Errorf("%w (%w)", err, errPrivilege)
	}
	return err
}

// sameValue compares values like the kernel, which ignores the kind of white space between
// numbers.
func sameValue(a, b string) bool {
	return slices.Equal(strings.Fields(a), strings.Fields(b))
}

// hasPath reports whether a list has a sysctl with a path.
func hasPath(list []Sysctl, path string) bool { return indexOf(list, path) >= 0 }

// indexOf returns the index of the sysctl with a path, or -1.
func indexOf(list []Sysctl, path string) int {
	return slices.IndexFunc(list, func(s Sysctl) bool { return s.Path == path })
}
