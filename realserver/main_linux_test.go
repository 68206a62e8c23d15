package realserver

import (
	"context"
	"encoding/json"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestMain runs the tests in their own network namespace.
func TestMain(m *testing.M) {
	what, dir, isChild := strings.Cut(os.Getenv(actVariable), " ")
	if isChild {
		if err := act(what, dir); err != nil {
			println(what+":", err.Error())
			os.Exit(1)
		}
		os.Exit(0)
	}
	os.Exit(testenv.Main(m))
}

// actVariable makes the test binary run a single command: "apply" or "remove", and the state
// directory.
const actVariable = "HALDIR_TEST_REALSERVER"

// actState is the file with the State for "apply", in the directory above the state directory.
const actState = "state.json"

func act(what, dir string) error {
	if err := becomeKillable(); err != nil {
		return err
	}
	r := &Runner{StateDir: dir, Kernel: HostKernel(), Log: slog.New(slog.DiscardHandler)}
	if what == "remove" {
		return r.Remove(context.Background())
	}
	path := filepath.Join(filepath.Dir(dir), actState)
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	var state State
	if err := json.Unmarshal(text, &state); err != nil {
		return err
	}
	return r.Apply(context.Background(), state)
}
