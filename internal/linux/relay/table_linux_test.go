package relay

import (
	"errors"
	"io/fs"
	"os"
	"os/exec"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// inUserNamespace reports whether the test runs in a user namespace. If not, it runs the test again in one,
// with further flags of unshare.
func inUserNamespace(t *testing.T, flags ...string) bool {
	const variable = "HALDIR_TEST_IN_USER_NAMESPACE"
	if os.Getenv(variable) != "" {
		return true
	}
	testenv.HostOnly(t)
	unshare := func(command ...string) ([]byte, error) {
		cmd := exec.Command("unshare", slices.Concat([]string{"--user", "--map-root-user"}, flags, command)...)
		cmd.Env = append(os.Environ(), variable+"=1")
		return cmd.CombinedOutput()
	}
	if out, err := unshare("true"); err != nil {
		t.Skipf("no user namespaces: %v: %s", err, out)
	}
	if out, err := unshare(os.Args[0], "-test.run", "^"+t.Name()+"$"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
	return false
}

// It depends on the kernel whether such a container may change packets, so the program nft finds that out.
func TestUnprivilegedContainerKnowsWhetherItCanLinger(t *testing.T) {
	nft := testenv.Tool(t, "nft")
	if !inUserNamespace(t, "--net") {
		return
	}
	forbidden := exec.Command(nft, "table arp t { chain c { arp saddr ip set 0.0.0.0; }; }").Run() != nil
	if err := Try(); errors.Is(err, ErrForbidden) != forbidden {
		t.Errorf("Try returns %v, want ErrForbidden: %v", err, forbidden)
	}
	if _, err := Hide(t.Context(), []Hidden{{Address: vip, In: "lo"}}); errors.Is(err, ErrForbidden) != forbidden {
		t.Errorf("hiding for a linger returns %v, want ErrForbidden: %v", err, forbidden)
	}
	if changed, err := Hide(t.Context(), []Hidden{{Address: vip}}); !changed {
		t.Errorf("the address was not hidden for resets: %v", err)
	}
}

func TestLackOfRightsIsNotBlamedOnAContainer(t *testing.T) {
	if !inUserNamespace(t) { // the network belongs to the host
		return
	}
	if err := explain(fs.ErrPermission); !errors.Is(err, fs.ErrPermission) {
		t.Errorf("got %v, want the lack of permission", err)
	}
}
