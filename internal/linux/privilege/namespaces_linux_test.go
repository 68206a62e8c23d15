package privilege_test

import (
	"errors"
	"os"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
	"github.com/haldir-lb/haldir/internal/linux/privilege"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestProbeNoticesEachMissingRight(t *testing.T) {
	testenv.Root(t)
	tests := map[string]func() error{ // by the step that fails
		"unshare":       without(unix.CAP_SYS_ADMIN),
		"setting up lo": without(unix.CAP_NET_ADMIN),
		"packet socket": without(unix.CAP_NET_RAW),
		"read-only":     protectParameters,
	}
	for want, restrict := range tests {
		var err, probeErr error
		osthread.Do(func() {
			if err = restrict(); err == nil {
				probeErr = privilege.BuildHost()
			}
		})
		testenv.Must(t, err)
		if probeErr == nil || !strings.Contains(probeErr.Error(), want) {
			t.Errorf("the probe returns %v, want an error with %q", probeErr, want)
		}
	}
}

// without returns a function that takes a capability from its thread.
func without(missing int) func() error {
	return func() error {
		own, err := capability.Read()
		own.Effective &^= capability.Of(missing)
		return errors.Join(err, capability.Write(own))
	}
}

// protectParameters makes /proc/sys read-only for this thread, as a container does.
func protectParameters() error {
	if err := unix.Unshare(unix.CLONE_NEWNS); err != nil {
		return err
	}
	if err := unix.Mount("", "/proc", "", unix.MS_PRIVATE|unix.MS_REC, ""); err != nil {
		return err
	}
	if err := unix.Mount("/proc/sys", "/proc/sys", "", unix.MS_BIND, ""); err != nil {
		return err
	}
	return unix.Mount("", "/proc/sys", "", unix.MS_BIND|unix.MS_REMOUNT|unix.MS_RDONLY, "")
}

func TestProbeChangesNothingInItsCallersNamespace(t *testing.T) {
	const parameter = "/proc/sys/net/ipv4/ip_forward"
	var value []byte
	var err error
	ns := testenv.NewNetns(t)
	ns.Do(t, func() { err = errors.Join(os.WriteFile(parameter, []byte("0"), 0), privilege.BuildHost()) })
	testenv.Must(t, err)
	ns.Do(t, func() { value, err = os.ReadFile(parameter) })
	if string(value) != "0\n" {
		t.Errorf("ip_forward = %q, %v, want 0", value, err)
	}
}
