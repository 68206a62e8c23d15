package e2e

import (
	"bytes"
	"context"
	"io"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/cli"
	"github.com/haldir-lb/haldir/internal/lab/guest"
	"github.com/haldir-lb/haldir/internal/testutil/formats"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// The exit statuses that the documentation promises.
const (
	exitDone    = 0
	exitProblem = 1
	exitUsage   = 2
)

// actVariable makes the test binary act as haldir itself.
const actVariable = "HALDIR_TEST_ACT"

func TestMain(m *testing.M) {
	if os.Getenv(actVariable) != "" {
		if status, handled := guest.Dispatch(); handled { // the init process of a lab's QEMU VM
			os.Exit(status)
		}
		os.Exit(run(os.Args[1:], os.Stdout, os.Stderr))
	}
	os.Exit(testenv.WatchRaces(m).Run())
}

// run executes one command line like cmd/haldir, whose tests check that formats.Unreleased is its version.
func run(args []string, stdout, stderr io.Writer) int {
	return cli.Run(context.Background(), formats.Unreleased, args, stdout, stderr)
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

// routerOn returns the text of router with a different interface.
func routerOn(ifname string) string {
	return strings.Replace(router, `"lo"`, strconv.Quote(ifname), 1)
}

// invalidRouter is the text of router with an ID that is too large.
var invalidRouter = strings.Replace(router, "router_id = 51", "router_id = 256", 1)

const service = `
[[service]]
name = "web"
listen = ["192.0.2.100:80"]
[[service.real]]
address = "192.0.2.11"
`

func TestExitStatusAndMessages(t *testing.T) {
	good := writeConfig(t, router+service)
	twoErrors := writeConfig(t, invalidRouter+"colour = \"red\"\n")
	absent := filepath.Join(t.TempDir(), "absent.toml")
	nowhere := filepath.Join(t.TempDir(), "nowhere")
	tests := []struct {
		name   string
		args   []string
		status int
		stdout string // a part of it; "" if it must be empty
		stderr []string
	}{
		{
			name:   "no command",
			status: exitDone,
			stdout: "Usage:",
		},
		{
			name:   "unknown command",
			args:   []string{"dance"},
			status: exitUsage,
			stderr: []string{`haldir: unknown command "dance" for "haldir"`, "(see haldir --help)"},
		},
		{
			name:   "unknown command of a group",
			args:   []string{"realserver", "dance"},
			status: exitUsage,
			stderr: []string{`unknown command "dance" for "haldir realserver"`},
		},
		{
			name:   "a command misspelt",
			args:   []string{"chekc"},
			status: exitUsage,
			stderr: []string{`unknown command "chekc" for "haldir": did you mean check?`},
		},
		{
			name:   "a command of the service",
			args:   []string{"restart"},
			status: exitUsage,
			stderr: []string{"use systemctl restart haldir"},
		},
		{
			name:   "unknown flag",
			args:   []string{"status", "--loud"},
			status: exitUsage,
			stderr: []string{"haldir: unknown flag: --loud (see haldir status --help)"},
		},
		{
			name:   "flag without a value",
			args:   []string{"check", "-c"},
			status: exitUsage,
			stderr: []string{"flag needs an argument"},
		},
		{
			name:   "an argument too many",
			args:   []string{"check", "a.toml", "b.toml"},
			status: exitUsage,
			stderr: []string{`unexpected argument "b.toml" (usage: haldir check [FILE])`},
		},
		{
			name:   "flags that exclude each other",
			args:   []string{"status", "--watch", "--json"},
			status: exitUsage,
			stdout: `{"error":"`,
			stderr: []string{"watch", "json"},
		},

		{
			name:   "check of a good file",
			args:   []string{"check", "-c", good, "--node", "lvs1"},
			status: exitDone,
			stdout: "The configuration is valid: 1 virtual router, 1 service.",
		},
		{
			name:   "check of a good file as JSON",
			args:   []string{"check", "-c", good, "--node", "lvs1", "--json"},
			status: exitDone,
			stdout: `"right": true`,
		},
		{
			name:   "check of a bad file",
			args:   []string{"check", "-c", twoErrors, "--node", "lvs1"},
			status: exitUsage,
			stderr: []string{twoErrors + ":4:13: ", "router_id = 256", twoErrors + ":7:1: ", "colour", "2 errors\n"},
		},
		{
			name:   "check of a bad file as JSON",
			args:   []string{"check", "-c", twoErrors, "--node", "lvs1", "--json"},
			status: exitUsage,
			stdout: `"right": false`,
		},
		{
			name:   "check of no file",
			args:   []string{"check", "-c", absent},
			status: exitUsage,
			stderr: []string{"haldir: reading the configuration", "absent.toml: no such file"},
		},

		{
			name:   "status without a daemon",
			args:   []string{"status", "--run-dir", nowhere},
			status: exitProblem,
			stderr: []string{"haldir: cannot connect to " + nowhere, "haldir is not running"},
		},
		{
			name:   "reload without a daemon",
			args:   []string{"reload", "--run-dir", nowhere},
			status: exitProblem,
			stderr: []string{"haldir: cannot connect to " + nowhere, "haldir is not running"},
		},
		{
			name:   "another socket",
			args:   []string{"status", "--socket", filepath.Join(nowhere, "api")},
			status: exitProblem,
			stderr: []string{filepath.Join(nowhere, "api") + ": haldir is not running"},
		},

		{
			name:   "realserver with a bad file",
			args:   []string{"realserver", "apply", "-c", twoErrors, "--run-dir", nowhere},
			status: exitUsage,
			stderr: []string{twoErrors + ":4:13: ", "2 errors"},
		},
		{
			name:   "realserver that no service lists",
			args:   []string{"realserver", "verify", "-c", good, "--node", "lvs1", "--run-dir", nowhere},
			status: exitUsage,
			stderr: []string{"haldir: "},
		},

		{
			name:   "a role by hand",
			args:   []string{"internal-speaker"},
			status: exitProblem,
			stderr: []string{"started by haldir run, not by hand"},
		},
		{
			name:   "version",
			args:   []string{"version"},
			status: exitDone,
			stdout: "haldir " + formats.Unreleased,
		},
		{
			name:   "version as JSON",
			args:   []string{"version", "--json"},
			status: exitDone,
			stdout: `"ip_vs":`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			status, stdout, stderr := haldir(test.args...)
			if status != test.status {
				t.Errorf("exit status %d, want %d", status, test.status)
			}
			if test.stdout == "" && stdout != "" {
				t.Errorf("standard output is %q, want nothing", stdout)
			}
			if !strings.Contains(stdout, test.stdout) {
				t.Errorf("standard output is %q, want %q", stdout, test.stdout)
			}
			for _, part := range test.stderr {
				if !strings.Contains(stderr, part) {
					t.Errorf("standard error is %q, which lacks %q", stderr, part)
				}
			}
			if len(test.stderr) == 0 && stderr != "" {
				t.Errorf("standard error is %q, want nothing", stderr)
			}
			if _, err := os.Stat(nowhere); err == nil {
				t.Error("the run directory was made")
			}
		})
	}
}
