package lab

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// killedLab is the argument that makes the test binary build a lab and wait until it is killed.
const killedLab = "killed-lab"

func waitToBeKilled() int {
	c, err := New(DefaultSpec(ForwardNone), Options{})
	if err != nil {
		println(err.Error())
		return 1
	}
	println(c.lease.id)
	_, _ = os.Stdin.Read(make([]byte, 1))
	return 0
}

func TestNewLabRemovesTheLeftoversOfAKilledLab(t *testing.T) {
	testenv.HostOnly(t)
	testenv.Root(t)
	cmd := exec.Command("/proc/self/exe", killedLab)
	stdin, err := cmd.StdinPipe()
	if err != nil {
		t.Fatal(err)
	}
	defer func() { _ = stdin.Close() }()
	stderr, err := cmd.StderrPipe()
	if err != nil {
		t.Fatal(err)
	}
	if err := cmd.Start(); err != nil {
		t.Fatal(err)
	}
	line := make([]byte, 256)
	n, err := stderr.Read(line)
	if err != nil {
		t.Fatal(err)
	}
	id := strings.TrimSpace(string(line[:n]))
	const allTraces = 6 // the folder, and the namespaces of the switch, the router, the client and two directors
	if got := traces(t, id); len(got) < allTraces {
		t.Fatalf("traces of the living lab %q = %v, want folder and namespaces", id, got)
	}

	// Sweep must not touch a running lab.
	swept, err := Sweep()
	if err != nil || slices.Contains(swept, id) {
		t.Errorf("sweep = %v, %v, want the running lab unchanged", swept, err)
	}
	if got := traces(t, id); len(got) < allTraces {
		t.Errorf("traces after a sweep = %v, want all", got)
	}

	if err := cmd.Process.Kill(); err != nil {
		t.Fatal(err)
	}
	_ = cmd.Wait()
	if got := traces(t, id); len(got) < allTraces {
		t.Fatalf("traces of the killed lab = %v, want folder and namespaces: there is nothing to sweep", got)
	}
	swept, err = Sweep()
	if err != nil || !slices.Contains(swept, id) {
		t.Errorf("sweep = %v, %v, want %s among them", swept, err, id)
	}
	if got := traces(t, id); len(got) != 0 {
		t.Errorf("left after the sweep: %v", got)
	}
}

// traces lists the folder and the namespaces of a lab that exist on this machine.
func traces(t *testing.T, id string) []string {
	t.Helper()
	var found []string
	folder := filepath.Join(leaseRoot, id)
	namespaces := filepath.Join(netnsRoot, namePrefix+id+"-*")
	for _, pattern := range []string{folder, namespaces} {
		names, err := filepath.Glob(pattern)
		if err != nil {
			t.Fatal(err)
		}
		found = append(found, names...)
	}
	return found
}
