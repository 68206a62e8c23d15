package cli

import (
	"cmp"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"github.com/haldir-lb/haldir/internal/cli/render"
)

// helpWidth is the width of the help in a pipe, and of its paragraphs in a wider terminal.
const helpWidth = 80

// addGroup adds commands that the help lists under one title, in the given order.
func addGroup(root *cobra.Command, title string, commands ...*cobra.Command) {
	root.AddGroup(&cobra.Group{ID: title, Title: title + ":"})
	for _, cmd := range commands {
		cmd.GroupID = title
		root.AddCommand(cmd)
	}
}

// printHelp prints the opening paragraph of a command's description, its examples, the rest of the description, and its
// usage. Examples are never wrapped, so that they can be pasted.
func printHelp(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	width := cmp.Or(terminalWidth(w), helpWidth)
	commands := commandPaths(cmd.Root())
	about := render.Paragraphs(cmp.Or(cmd.Long, cmd.Short), min(width, helpWidth), commands)
	opening, details, _ := strings.Cut(render.FitWords(about, width, commands), "\n\n")

	sections := []string{opening}
	if cmd.HasExample() {
		sections = append(sections, "Examples:\n"+cmd.Example)
	}
	if details != "" {
		sections = append(sections, details)
	}
	sections = append(sections, render.FitWords(usageWithoutExamples(cmd), width, commands))
	_, _ = io.WriteString(w, strings.Join(sections, "\n\n"))
}

// commandPaths returns how to call each command below cmd, as in "haldir maintenance off".
func commandPaths(cmd *cobra.Command) (paths []string) {
	for _, sub := range cmd.Commands() {
		paths = append(paths, sub.CommandPath())
		paths = append(paths, commandPaths(sub)...)
	}
	return paths
}

// usageWithoutExamples returns cobra's list of usage lines, subcommands and flags.
func usageWithoutExamples(cmd *cobra.Command) string {
	examples := cmd.Example
	defer func() { cmd.Example = examples }()
	cmd.Example = ""
	cmd.Flags().VisitAll(func(flag *pflag.Flag) {
		if flag.Value.Type() == "bool" {
			flag.Value = plainSwitch{flag.Value}
		}
	})
	return cmd.UsageString()
}

// plainSwitch hides the IsBoolFlag method of a value, so that pflag lists --json and not --json[=true|false].
type plainSwitch struct{ pflag.Value }
