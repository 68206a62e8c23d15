package cli

import (
	"errors"
	"io"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Every command of the manual is accepted. A sentence may name a command without its arguments, or with placeholders.
func TestManualNamesOnlyValidCommands(t *testing.T) {
	// In a block, a command begins a line, or follows a prompt such as "lvs1#", a shell operator, or "exec NAME".
	inBlock := regexp.MustCompile(`(?m)(?:^|^[\w,]+# +|[|&;] |exec \S+ )haldir ([^#|&;<>\n]+)`)
	inSentence := regexp.MustCompile("`haldir\\s([^`#|&;<>\\\\]+)")
	found := 0
	check := func(page, text string, pattern *regexp.Regexp) {
		for _, m := range pattern.FindAllStringSubmatch(text, -1) {
			found++
			complete := pattern == inBlock
			if err := validateLine(m[1], complete); err != nil {
				t.Errorf("%s: haldir %s: %v", page, m[1], err)
			}
		}
	}
	for _, page := range testenv.UserPages(t) {
		check(page, testenv.Page(t, page), inSentence)
		for _, b := range testenv.Blocks(t, page) {
			if b.IsCommands() {
				check(page, b.Text, inBlock)
			}
		}
	}
	if found < 100 {
		t.Errorf("found only %d commands", found)
	}
	invalid := []string{
		"stats", "status --al", "realserver aply", "reload --confirm soon", "drain", "failback web now",
	}
	const complete = true
	for _, wrong := range invalid {
		if validateLine(wrong, complete) == nil {
			t.Errorf("haldir %s is accepted", wrong)
		}
	}
}

func TestExamplesInTheHelpAreValid(t *testing.T) {
	command := regexp.MustCompile(`(?m)(?:^ +|[|&] )haldir ([^#|&;<>\n]+)`)
	found := 0
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		examples := strings.ReplaceAll(cmd.Example, "\\\n", "") // join continued lines
		for _, m := range command.FindAllStringSubmatch(examples, -1) {
			found++
			const complete = true
			if err := validateLine(m[1], complete); err != nil {
				t.Errorf("help for %s: haldir %s: %v", cmd.CommandPath(), m[1], err)
			}
		}
		for _, subcommand := range cmd.Commands() {
			visit(subcommand)
		}
	}
	visit(New("1.2.3", io.Discard, io.Discard))
	if found < 50 {
		t.Errorf("found only %d examples", found)
	}
}

// validateLine parses the arguments of haldir without running the command. An incomplete line may lack arguments
// and values.
func validateLine(line string, complete bool) error {
	root := New("1.2.3", io.Discard, io.Discard)
	root.InitDefaultHelpCmd()
	root.InitDefaultCompletionCmd()
	shellWord := regexp.MustCompile(`"[^"]*"|'[^']*'|\S+`)
	words := shellWord.FindAllString(line, -1)
	cmd, args, err := root.Find(words)
	if err != nil {
		return err
	}
	cmd.InitDefaultHelpFlag()
	cmd.InitDefaultVersionFlag()
	err = cmd.ParseFlags(args)
	if err == nil {
		err = cmd.ValidateArgs(cmd.Flags().Args())
	}
	if err == nil || complete {
		return err
	}
	_, noValue := errors.AsType[*pflag.ValueRequiredError](err)
	noArgument := strings.HasPrefix(err.Error(), "missing argument")
	if noValue || noArgument {
		return nil
	}
	value, badValue := errors.AsType[*pflag.InvalidValueError](err)
	placeholder := badValue && strings.Trim(value.GetValue(), "ABCDEFGHIJKLMNOPQRSTUVWXYZ…") == ""
	if placeholder || slices.Contains(args, "…") {
		return nil
	}
	return err
}
