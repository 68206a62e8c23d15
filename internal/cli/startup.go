package cli

import (
	"bufio"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/cli/setup"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

// starter is what haldir init and haldir join share: once the files are written, both open the firewall and start the
// units, or print those steps.
type starter struct {
	output
	configFlags
	yes   bool
	stdin *bufio.Reader
}

func newStarter(out output) starter { return starter{output: out, stdin: bufio.NewReader(os.Stdin)} }

func (s *starter) addYes(cmd *cobra.Command) {
	cmd.Flags().BoolVarP(&s.yes, "yes", "y", false, "open the firewall and start haldir without asking")
}

// site works out the config's path and this host's name.
func (s *starter) site() (site setup.Site, err error) {
	path := load.Main(s.config.Path)
	if strings.HasSuffix(path, "/") { // a directory that doesn't exist yet
		path += filepath.Base(defaultConfig)
	}
	if path, err = filepath.Abs(path); err != nil {
		return site, err
	}
	hostname, err := load.ShortHostname()
	site = setup.Site{Path: path, CustomPath: path != defaultConfig, Node: cmp.Or(s.config.Node, hostname)}
	site.CustomNode = site.Node != hostname
	switch {
	case site.Node == "":
		return site, fmt.Errorf("reading the host name: %w", err)
	case s.yes && !site.FitsUnits():
		return site, errors.New("--yes starts haldir's systemd units, which lack --config and --node: leave it out")
	}
	return site, nil
}

// start opens the firewall and starts the units, if the operator agrees. Otherwise it prints the steps. It returns an
// error if the operator wanted a start and didn't get it.
func (s *starter) start(ctx context.Context, startup *setup.Startup, site setup.Site, steps []setup.Step) (bool, error) {
	printProblems(s.stdout, startup.Problems)
	if startup.NeedsOperator || !site.FitsUnits() || !s.agrees(startup) {
		introduction := notStarted
		if startup.NeedsOperator {
			introduction = "haldir can't do all of this for you. " + notStarted
		}
		printSteps(s.stdout, introduction, steps)
		return false, failUnless(!s.yes)
	}
	for _, command := range startup.Commands() {
		if err := runAsRoot(ctx, command); err != nil {
			printSteps(s.stdout, "A command has failed. Once you've fixed that, finish with these steps.", steps)
			return false, err
		}
	}
	return true, nil
}

// agrees shows what haldir would run, and asks. It only asks if someone can both see the question and answer it.
func (s *starter) agrees(startup *setup.Startup) bool {
	if !s.yes && (!isTerminalFile(os.Stdin) || terminalWidth(s.stdout) == 0) {
		return false
	}
	if manual := startup.Firewall.Manual; len(manual) > 0 {
		printStep(s.stdout, "\nhaldir", setup.Step{
			What:     "only opens ufw and firewalld. Unless your firewall already accepts this traffic, also run:",
			Commands: manual,
		})
	}
	for _, step := range startup.Firewall.OptionalSteps() {
		printStep(s.stdout, "\nOptional:", step)
	}
	printStep(s.stdout, "\nTo", setup.Step{What: "finish, haldir will run:", Commands: startup.Commands()})
	if s.yes {
		return true
	}
	question := "Start haldir?"
	if program := startup.Firewall.Program; program != "" {
		question = "Open these ports in " + program + ", and start haldir?"
	}
	fmt.Fprint(render.Raw(s.stdout), question+" [y/N] ")
	answer, _ := s.stdin.ReadString('\n') // no answer means no
	return slices.Contains([]string{"y", "yes"}, strings.ToLower(strings.TrimSpace(answer)))
}

// commandTimeout is longer than systemd waits for a unit to start.
const commandTimeout = 2 * time.Minute

// runAsRoot runs a command line that the operator could also have pasted.
func runAsRoot(ctx context.Context, line string) error {
	ctx, cancel := context.WithTimeout(ctx, commandTimeout)
	defer cancel()
	result, err := script.Run(ctx, script.Command{Args: []string{"/bin/sh", "-c", line}, User: "root", KeepBackground: true})
	if err == nil && result.Exit != 0 {
		err = errors.New(cmp.Or(strings.TrimSpace(string(result.Output)), fmt.Sprint("exit status ", result.Exit)))
	}
	if err != nil {
		return fmt.Errorf("running %s: %w", line, err)
	}
	return nil
}

// startTimeout is how long a node that has just started gets to find its role and the other nodes.
const startTimeout = 45 * time.Second

// await repeats a test until it passes or the time is up.
func (s *starter) await(ctx context.Context, what string, timeout time.Duration, passes func() bool) bool {
	const pause = 250 * time.Millisecond
	showProgress(s.stdout, "Waiting for "+what)
	defer showProgress(s.stdout, "")
	deadline := time.Now().Add(timeout)
	for !passes() {
		if time.Now().After(deadline) || syncx.Sleep(ctx, pause) != nil {
			return false
		}
	}
	return true
}

// unitDaemon locates the daemon that haldir.service runs.
func unitDaemon() daemonFlags { return daemonFlags{runDir: defaultRunDir} }

// awaitStatus returns the first status of the unit's daemon that's settled, or else the last one.
func (s *starter) awaitStatus(
	ctx context.Context, what string, settled func(api.Status) bool,
) (status api.Status, err error) {
	reader := statusCommand{output: s.output, daemonFlags: unitDaemon()}
	s.await(ctx, what, startTimeout, func() bool {
		status, err = reader.fetchStatus(ctx)
		return err == nil && settled(status)
	})
	return status, err
}

const notStarted = "Nothing has been started. To finish, run these steps as root."

func printProblems(w io.Writer, problems []string) {
	if len(problems) > 0 {
		fmt.Fprint(w, "\nBefore you start haldir, fix this:\n")
	}
	for _, problem := range problems {
		fmt.Fprintf(w, "- %s\n", problem)
	}
}

func printSteps(w io.Writer, introduction string, steps []setup.Step) {
	fmt.Fprintf(w, "\n%s\n", introduction)
	for i, step := range steps {
		printStep(w, fmt.Sprintf("\n%d.", i+1), step)
	}
}

// printStep never wraps a command, so that it can be pasted.
func printStep(w io.Writer, marker string, step setup.Step) {
	fmt.Fprintf(w, "%s %s\n", marker, step.What)
	for _, command := range step.Commands {
		fmt.Fprintf(render.Raw(w), "     %s\n", command)
	}
}
