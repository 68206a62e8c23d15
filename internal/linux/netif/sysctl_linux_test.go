package netif

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// sysctlTree reads all sysctls of both families' interfaces.
func sysctlTree(t *testing.T) map[string]string {
	t.Helper()
	tree := map[string]string{}
	for _, root := range []string{"net/ipv4/conf", "net/ipv6/conf"} {
		err := filepath.WalkDir(filepath.Join(sysctlRoot, root), func(path string, d fs.DirEntry, err error) error {
			if err != nil || d.IsDir() {
				return err
			}
			name, err := filepath.Rel(sysctlRoot, path)
			if err != nil {
				return err
			}
			if value, err := ReadSysctl(name); err == nil { // stable_secret cannot be read
				tree[name] = value
			}
			return nil
		})
		must(t, err)
	}
	return tree
}

// This compares all sysctls, including those that the kernel changes together with forwarding.
func TestKernelSysctlsAreRestored(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	must(t, WriteSysctl("net/ipv4/conf/eth0/arp_ignore", "8"))
	must(t, WriteSysctl("net/ipv6/conf/eth0p/forwarding", "1"))
	before := sysctlTree(t)
	record := filepath.Join(t.TempDir(), "sysctl.json")
	want := []Sysctl{
		{Forwarding6, "1"},
		{"net/ipv4/conf/all/arp_ignore", "1"},
		{"net/ipv4/conf/eth0/arp_ignore", "1"},
		{"net/ipv4/conf/eth0/arp_announce", "2"},
	}
	for range 2 {
		_, err := ApplySysctls(record, want)
		must(t, err)
		for _, s := range want {
			if value, err := ReadSysctl(s.Path); err != nil || value != s.Value {
				t.Errorf("%s reads %q, %v", s, value, err)
			}
		}
	}
	if changes, err := ApplySysctls(record, want); err != nil || len(changes) > 0 {
		t.Errorf("applied again: changes %v, %v, want none", changes, err)
	}
	_, err := RestoreSysctls(record)
	must(t, err)
	if diff := cmp.Diff(before, sysctlTree(t)); diff != "" {
		t.Errorf("sysctls (-before +after):\n%s", diff)
	}
	left, err := filepath.Glob(filepath.Dir(record) + "/*")
	if err != nil || len(left) > 0 {
		t.Errorf("files left: %v, %v", left, err)
	}
	if again, err := RestoreSysctls(record); err != nil || len(again.Restored) > 0 {
		t.Errorf("second restore: %+v, %v, want nothing to do", again, err)
	}
}

// Forwarding must not change which interfaces accept Router Advertisements.
func TestKernelForwardingIPv6KeepsRouterAdvertisements(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	newVeth(t, "eth1", "eth1p")
	accepts := func(ifname string) string {
		value, err := ReadSysctl("net/ipv6/conf/" + ifname + "/accept_ra")
		must(t, err)
		return value
	}
	must(t, WriteSysctl("net/ipv6/conf/eth0p/accept_ra", "0"))
	must(t, WriteSysctl("net/ipv6/conf/eth1/forwarding", "1")) // a router already
	must(t, WriteSysctl("net/ipv6/conf/eth1p/accept_ra", "2"))
	before := sysctlTree(t)
	record := filepath.Join(t.TempDir(), "sysctl.json")
	for range 2 {
		_, err := ApplySysctls(record, []Sysctl{{Forwarding6, "1"}})
		must(t, err)
		got := map[string]string{}
		for _, name := range []string{"default", "eth0", "eth0p", "eth1", "eth1p"} {
			got[name] = accepts(name)
		}
		want := map[string]string{"default": "2", "eth0": "2", "eth0p": "0", "eth1": "1", "eth1p": "2"}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("accept_ra (-want +got):\n%s", diff)
		}
	}
	_, err := ApplySysctls(record, nil) // no longer wanted
	must(t, err)
	if diff := cmp.Diff(before, sysctlTree(t)); diff != "" {
		t.Errorf("sysctls (-before +after):\n%s", diff)
	}
}

func TestKernelSysctlOfMissingInterfaceIsIgnored(t *testing.T) {
	link, _ := newVeth(t, "eth0", "eth0p")
	record := filepath.Join(t.TempDir(), "sysctl.json")
	_, err := ApplySysctls(record, []Sysctl{{"net/ipv4/conf/eth0/arp_ignore", "1"}})
	must(t, err)
	deleteLink(t, link)
	result, err := RestoreSysctls(record)
	must(t, err)
	if diff := cmp.Diff(SysctlRestore{}, result); diff != "" {
		t.Errorf("restore (-want +got):\n%s", diff)
	}
}

func TestSysctlErrors(t *testing.T) {
	testenv.Root(t)
	tests := []struct {
		path, value string
		message     string
		is          error
	}{
		{
			path:    "net/ipv4/conf/eth7/arp_ignore",
			value:   "1",
			message: "writing sysctl net/ipv4/conf/eth7/arp_ignore: this kernel or interface does not have it",
			is:      fs.ErrNotExist,
		},
		{
			path:    "net/ipv4/conf/lo/arp_ignore",
			value:   "many",
			message: `writing "many" to sysctl net/ipv4/conf/lo/arp_ignore: invalid argument`,
			is:      syscall.EINVAL,
		},
		{
			path:    "net/../../../etc/passwd",
			value:   "1",
			message: "not a path below /proc/sys",
		},
		{
			path:    "/net/ipv4/ip_forward",
			value:   "1",
			message: "not a path below /proc/sys",
		},
		{
			path:    "",
			value:   "1",
			message: "not a path below /proc/sys",
		},
	}
	for _, test := range tests {
		err := WriteSysctl(test.path, test.value)
		if err == nil || !strings.Contains(err.Error(), test.message) {
			t.Errorf("writing %q to %q: %v, want %q", test.value, test.path, err, test.message)
		}
		if test.is != nil && !errors.Is(err, test.is) {
			t.Errorf("writing %q to %q: %v, want it to wrap %v", test.value, test.path, err, test.is)
		}
	}
}

// mountSysctlsReadOnly gives this thread a mount namespace in which /proc/sys is read-only.
func mountSysctlsReadOnly() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/", "", unix.MS_REC|unix.MS_PRIVATE, ""); err != nil {
		return err
	}
	if err := unix.Mount(sysctlRoot, sysctlRoot, "", unix.MS_BIND, ""); err != nil {
		return err
	}
	return unix.Mount("", sysctlRoot, "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func TestReadOnlyProcSysIsReported(t *testing.T) {
	testenv.Root(t)
	record := filepath.Join(t.TempDir(), "sysctl.json")
	var err error
	osthread.Do(func() {
		err = mountSysctlsReadOnly()
		if err == nil {
			_, err = ApplySysctls(record, []Sysctl{{"net/ipv4/conf/lo/arp_ignore", "1"}})
		}
	})
	if !errors.Is(err, syscall.EROFS) || !strings.Contains(err.Error(), "/proc/sys is mounted read-only") {
		t.Errorf("error %v, want one about a read-only file system", err)
	}
	if want := "set net/ipv4/conf/lo/arp_ignore = 1 on the host"; err != nil && !strings.Contains(err.Error(), want) {
		t.Errorf("error %v, want the remedy %q", err, want)
	}
	if value, err := ReadSysctl("net/ipv4/conf/lo/arp_ignore"); err != nil || value != "0" {
		t.Errorf("arp_ignore = %q, %v, want 0", value, err)
	}
	if _, err := RestoreSysctls(record); err != nil {
		t.Errorf("restoring afterwards: %v", err)
	}
}

func TestRecordInAMissingDirectory(t *testing.T) {
	testenv.Root(t)
	record := filepath.Join(t.TempDir(), "gone", "sysctl.json")
	_, err := ApplySysctls(record, []Sysctl{{"net/ipv4/conf/lo/arp_ignore", "1"}})
	if !errors.Is(err, os.ErrNotExist) {
		t.Errorf("apply: %v, want that the directory does not exist", err)
	}
	if value, err := ReadSysctl("net/ipv4/conf/lo/arp_ignore"); err != nil || value != "0" {
		t.Errorf("arp_ignore = %q, %v, want 0: nothing is changed without a record", value, err)
	}
	if _, err := RestoreSysctls(record); err != nil {
		t.Errorf("restore: %v, want nothing to do", err)
	}
}

// The kernel disables force_forwarding of all interfaces together with forwarding.
func TestKernelForwardingIPv6OfOneInterfaceStays(t *testing.T) {
	newVeth(t, "eth0", "eth0p")
	theirs := ForwardIPv6("eth0p")
	if _, err := ReadSysctl(theirs.Path); errors.Is(err, fs.ErrNotExist) {
		t.Skip("this kernel has no switch for one interface")
	}
	must(t, WriteSysctl(theirs.Path, theirs.Value))
	before := sysctlTree(t)
	for _, want := range []Sysctl{ForwardIPv6("eth0"), {Forwarding6, "1"}} {
		record := filepath.Join(t.TempDir(), "sysctl.json")
		_, err := ApplySysctls(record, []Sysctl{want})
		must(t, err)
		if value, err := ReadSysctl(want.Path); err != nil || value != "1" {
			t.Errorf("%s reads %q, %v", want, value, err)
		}
		_, err = RestoreSysctls(record)
		must(t, err)
		if diff := cmp.Diff(before, sysctlTree(t)); diff != "" {
			t.Errorf("after %s, sysctls (-before +after):\n%s", want, diff)
		}
	}
}
