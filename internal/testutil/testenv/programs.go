package testenv

import (
	"fmt"
	"os/exec"
	"slices"
	"testing"
)

// Tools are the programs that make test installs and copies to its test VMs. Short tests may run these, and those of a
// bare Debian.
var Tools = []string{
	"ip", "ipvsadm", "nft", "sysctl",
	"iptables", "ip6tables", "iptables-nft", "iptables-nft-restore", "ip6tables-nft-restore", "iptables-legacy-restore",
}

// Tool returns the path of one of the Tools. It skips the test if that is missing. The requirement has the same name.
func Tool(tb testing.TB, name string) string {
	tb.Helper()
	if !slices.Contains(Tools, name) {
		tb.Fatalf("make test does not install %s: call testenv.Long and testenv.Program", name)
	}
	path, err := FindProgram(name)
	Needs(tb, name, err)
	return path
}

// Program is like Tool for any program, and only for long tests. The argument need names the requirement, as in
// HALDIR_TEST_REQUIRE.
func Program(tb testing.TB, need, name string) string {
	tb.Helper()
	if testing.Short() {
		tb.Fatalf("a short test asks for %s: call testenv.Long first, or use testenv.Tool", name)
	}
	path, err := FindProgram(name)
	Needs(tb, need, err)
	return path
}

// FindProgram returns the path of a program. It also searches /usr/sbin, which is not in an ordinary user's PATH on
// Debian.
func FindProgram(name string) (string, error) {
	for _, candidate := range []string{name, "/usr/sbin/" + name} {
		if path, err := exec.LookPath(candidate); err == nil {
			return path, nil
		}
	}
	return "", fmt.Errorf("%s is not installed", name)
}
