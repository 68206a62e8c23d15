package cli

import (
	"cmp"
	"io"

	"github.com/spf13/cobra"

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

// printHelp prints the description and the usage of a command.
func printHelp(cmd *cobra.Command, _ []string) {
	w := cmd.OutOrStdout()
	width := cmp.Or(terminalWidth(w), helpWidth)
	about := render.Paragraphs(cmp.Or(cmd.Long, cmd.Short), min(width, helpWidth))
	usage := render.Fit(cmd.UsageString(), width)
	_, _ = io.WriteString(w, about+"\n\n"+usage)
}
