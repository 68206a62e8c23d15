package cli_test

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli"
)

// The exit statuses that the documentation promises.
const (
	exitDone    = 0
	exitProblem = 1
	exitUsage   = 2
)

// release is the version of the program under test.
const release = "0.5.0"

// run executes one command line and returns its exit status.
func run(args []string, stdout, stderr io.Writer) int {
	return cli.Run(context.Background(), release, args, stdout, stderr)
}

// haldir runs a command inside the test process.
func haldir(args ...string) (status int, stdout, stderr string) {
	var out, errs bytes.Buffer
	status = run(args, &out, &errs)
	return status, out.String(), errs.String()
}

// writeConfig writes text to a new file and returns its path.
func writeConfig(t *testing.T, text string) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), "haldir.toml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

const router = `[[vrrp]]
name = "edge"
interface = "lo"
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24"]
`

const service = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.11"
`

// walk calls f for every command of haldir.
func walk(cmd *cobra.Command, f func(*cobra.Command)) {
	f(cmd)
	for _, child := range cmd.Commands() {
		walk(child, f)
	}
}

func TestEveryCommandHasHelpWithAnExample(t *testing.T) {
	seen := 0
	root := cli.New(release, &bytes.Buffer{}, &bytes.Buffer{})
	walk(root, func(cmd *cobra.Command) {
		if cmd.Hidden && !cmd.Runnable() {
			return
		}
		subcommand := strings.TrimPrefix(cmd.CommandPath(), "haldir")
		args := strings.Fields(subcommand + " --help")
		status, stdout, stderr := haldir(args...)
		if status != exitDone || stderr != "" {
			t.Errorf("%s --help: exit status %d, %q", cmd.CommandPath(), status, stderr)
		}
		if !strings.Contains(stdout, "Usage:") {
			t.Errorf("%s --help shows no usage: %q", cmd.CommandPath(), stdout)
		}
		if cmd.Hidden || cmd.HasSubCommands() {
			return
		}
		seen++
		exampleShown := strings.Contains(stdout, "Examples:")
		exampleCallsIt := strings.Contains(cmd.Example, cmd.CommandPath())
		if !exampleShown || !exampleCallsIt {
			t.Errorf("%s has the example %q, want one that calls it", cmd.CommandPath(), cmd.Example)
		}
		if cmd.Short == "" || strings.HasSuffix(cmd.Short, ".") {
			t.Errorf("%s is described as %q, want a line without a full stop", cmd.CommandPath(), cmd.Short)
		}
	})
	if seen < 9 {
		t.Errorf("%d commands seen: this test looks in the wrong place", seen)
	}
}
