package testenv

import (
	"errors"
	"os"
	"os/exec"
	"syscall"
	"testing"

	"github.com/mdlayher/genetlink"
)

// KernelAttribute is the attribute of a test that needs a feature of the kernel. make test runs such a test in a test
// VM, whether or not the machine's kernel has the feature. Its value is the requirement.
const KernelAttribute = "haldir.kernel"

// Kernel marks a test that needs a feature of the kernel, and skips it unless the feature is present. The argument need
// names the requirement, as in HALDIR_TEST_REQUIRE. The requirement ipvs includes the tunnels that IPVS uses.
func Kernel(tb testing.TB, need, feature string, present bool) {
	tb.Helper()
	tb.Attr(KernelAttribute, need)
	if !present {
		Missing(tb, need, "this kernel has no "+feature)
	}
}

// Lacks is like Kernel for a feature that the test has tried to use, with the result err.
func Lacks(tb testing.TB, need string, err error) {
	tb.Helper()
	unsupported := errors.Is(err, syscall.EOPNOTSUPP)
	Kernel(tb, need, "support for it", !unsupported)
}

// IPVS skips the test unless it runs as root on a kernel that has ip_vs or can load it. The test VM always has it.
func IPVS(tb testing.TB) {
	tb.Helper()
	Root(tb)
	Kernel(tb, "ipvs", "ip_vs", loadModule("ip_vs", "IPVS"))
}

// NoIPVS skips the test if this kernel has ip_vs or can load it, as haldir would.
func NoIPVS(tb testing.TB) {
	tb.Helper()
	if loadModule("ip_vs", "IPVS") {
		tb.Skip("applies only to a kernel without ip_vs")
	}
}

// GUE skips the test unless it runs as root on a kernel that can receive GUE.
func GUE(tb testing.TB) {
	tb.Helper()
	Root(tb)
	Kernel(tb, "ipvs", "fou", loadModule("fou", "fou"))
}

// loadModule loads a kernel module if necessary, and reports whether the kernel then has it. It first asks for the
// module's netlink family, which also works in a container without /lib/modules, and makes some kernels load it.
func loadModule(name, family string) bool {
	return hasFamily(family) || exec.Command("/sbin/modprobe", "-q", name).Run() == nil
}

func hasFamily(name string) bool {
	conn, err := genetlink.Dial(nil)
	if err != nil {
		return false
	}
	defer conn.Close()
	_, err = conn.GetFamily(name)
	return err == nil
}

// InGuest reports whether the test runs in the test VM.
func InGuest() bool { return os.Getenv("HALDIR_GUEST") != "" }

// GuestOnly skips the test unless it runs in the test VM, the only machine that tests may disturb as a whole. The
// argument effect says what the test does, as in "sets the clock".
func GuestOnly(tb testing.TB, effect string) {
	tb.Helper()
	if !InGuest() {
		tb.Attr(MissingAttribute, "guest")
		tb.Skipf("%s, so it runs only in the guest", effect)
	}
}

// ForHostVariable is set in a test VM that also runs the tests for which its host lacks the privileges or the tools.
const ForHostVariable = "HALDIR_TEST_FOR_HOST"

// HostOnly skips the test in the test VM, which is slow, unless the host may be unable to run it.
func HostOnly(tb testing.TB) {
	tb.Helper()
	if InGuest() && os.Getenv(ForHostVariable) == "" {
		tb.Skip("needs no special kernel, so it runs only outside the guest")
	}
}
