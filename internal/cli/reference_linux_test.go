package cli

import (
	"fmt"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const referenceIntro = `# Commands

<!-- Generated from internal/cli by TestCommandReferenceIsCurrent with -update. -->

This page shows every command's ` + "`--help`" + `, which you can also read as man pages. All commands share the same [exit statuses](status.md#exit-status).
`

// TestCommandReferenceIsCurrent compares the reference with the help of the commands. With -update it writes the
// reference.
func TestCommandReferenceIsCurrent(t *testing.T) {
	const page = "docs/reference/commands.md"
	root := New("", io.Discard, io.Discard)
	var b strings.Builder
	b.WriteString(referenceIntro)
	writeContents(&b, root)
	writeSubcommands(t, &b, root)

	if *update {
		testenv.Must(t, os.WriteFile(testenv.Path(t, page), []byte(b.String()), 0o644))
	}
	if diff := cmp.Diff(testenv.Page(t, page), b.String()); diff != "" {
		t.Errorf("%s is outdated; run this test with -update (-page +help):\n%s", page, diff)
	}
}

// writeContents lists the commands in the groups of the help.
func writeContents(w io.Writer, root *cobra.Command) {
	for _, group := range root.Groups() {
		fmt.Fprintf(w, "\n| %s | |\n|---|---|\n", group.ID)
		for _, cmd := range root.Commands() {
			if cmd.GroupID == group.ID && cmd.IsAvailableCommand() {
				fmt.Fprintf(w, "| [`%s`](#haldir-%[1]s) | %s |\n", cmd.Name(), cmd.Short)
			}
		}
	}
}

// writeSubcommands writes a section for each command below the parent, except for the hidden ones.
func writeSubcommands(t *testing.T, w io.Writer, parent *cobra.Command) {
	for _, cmd := range parent.Commands() {
		if !cmd.IsAvailableCommand() {
			continue
		}
		words := strings.Fields(cmd.CommandPath())
		level := strings.Repeat("#", len(words))
		fmt.Fprintf(w, "\n%s %s\n\n```text\n%s```\n", level, cmd.CommandPath(), help(t, words[1:]...))
		writeSubcommands(t, w, cmd)
	}
}
