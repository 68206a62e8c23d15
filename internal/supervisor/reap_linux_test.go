package supervisor

import (
	"context"
	"os"
	"os/exec"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// As a subreaper the test process inherits orphans, as process 1 of a container does.
func TestOrphansAreCollected(t *testing.T) {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		t.Fatal(err)
	}
	ctx, end := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		reapOrphans(ctx)
	}()
	defer func() {
		end()
		<-ended
		_ = unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 0, 0, 0, 0)
	}()
	for range 3 {
		// The shell ends at once, and leaves an orphan. The caller must still get the exit status of the shell.
		out, err := exec.Command("/bin/sh", "-c", "sleep 0.01 >/dev/null & echo $!").Output()
		if err != nil {
			t.Fatal(err)
		}
		orphan := strings.TrimSpace(string(out))
		testenv.Await(t, "the orphan to be collected", func() bool {
			_, err := os.Stat("/proc/" + orphan)
			return os.IsNotExist(err)
		})
	}
}
