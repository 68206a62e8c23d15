//go:build manual

package main

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"time"

	"github.com/cpuguy83/go-md2man/v2/md2man"
	"github.com/spf13/cobra"
	"github.com/spf13/cobra/doc"

	"github.com/haldir-lb/haldir/internal/cli"
)

// With the build tag manual, this program writes its own man pages and shell completions into a directory:
// go run -tags manual ./cmd/haldir DIRECTORY REFERENCE README
func init() {
	if err := writeManual(os.Args[1], os.Args[2], os.Args[3]); err != nil {
		fmt.Fprintln(os.Stderr, err)
		os.Exit(1)
	}
	os.Exit(0)
}

func writeManual(folder, reference, readme string) error {
	root := cli.New(release(), io.Discard, io.Discard)
	root.DisableAutoGenTag = true
	epoch, _ := strconv.ParseInt(os.Getenv("SOURCE_DATE_EPOCH"), 10, 64)
	date := time.Unix(epoch, 0).UTC()
	header := &doc.GenManHeader{Section: "8", Source: "haldir", Manual: "Haldir", Date: &date}
	intro, introErr := os.ReadFile(readme)
	text, textErr := os.ReadFile(reference)
	if err := errors.Join(introErr, textErr); err != nil {
		return err
	}

	keepLayout(root)

	writePage := func(name string, page []byte) error {
		return os.WriteFile(filepath.Join(folder, name), page, 0o644)
	}
	const withDescriptions = true
	return errors.Join(
		doc.GenManTree(root, header, folder),
		// This replaces the page of GenManTree.
		writePage("haldir.8", firstPage(root, string(intro), date)),
		writePage("haldir.toml.5", referencePage(string(text), date)),
		root.GenBashCompletionFileV2(filepath.Join(folder, "haldir.bash"), withDescriptions),
		root.GenZshCompletionFile(filepath.Join(folder, "_haldir")),
		root.GenFishCompletionFile(filepath.Join(folder, "haldir.fish"), withDescriptions),
	)
}

// indentedLines matches a list in a command's help, such as its exit statuses.
var indentedLines = regexp.MustCompile(`(?m)(?:^  .*\n?)+`)

// keepLayout turns the lists in the help of a command and its subcommands into code blocks. Cobra reads the help as
// Markdown, which would run their lines together.
func keepLayout(cmd *cobra.Command) {
	cmd.Long = indentedLines.ReplaceAllStringFunc(cmd.Long, func(lines string) string {
		unindented := strings.ReplaceAll("\n"+strings.TrimSuffix(lines, "\n"), "\n  ", "\n") // man indents them
		return "\n```" + unindented + "\n```\n"
	})
	for _, subcommand := range cmd.Commands() {
		keepLayout(subcommand)
	}
}

// Links to other pages of the documentation. pathLink matches links whose text is the path itself.
var (
	pathLink = regexp.MustCompile(`\[(docs/[a-z/-]*\.md)\]\([^)]*\)`)
	link     = regexp.MustCompile(`\[([^]]*)\]\((docs/[a-z/-]*\.md)[^)]*\)`)
)

// Parts of the reference.
var (
	contents = regexp.MustCompile(`(?m)^## Tables\n\n(- .*\n)+`)
	section  = regexp.MustCompile(`(?m)^## .*$`)
	item     = regexp.MustCompile(`(?m)^- (.*)$`)
)

// installation matches the paragraph of the README on building the packages, and the command that installs one.
var installation = regexp.MustCompile("(?m)^.*`make dist`.*\n\n    apt install .*\n")

var picture = regexp.MustCompile(`(?m)^!\[.*\n`)

// firstPage returns haldir(8): the quick start of the README without the installation, and a list of the commands.
func firstPage(root *cobra.Command, readme string, date time.Time) []byte {
	_, guide, _ := strings.Cut(readme, "\n## Quick start")
	guide, _, _ = strings.Cut(guide, "\n## ")
	guide = installation.ReplaceAllString(guide, "")
	guide = picture.ReplaceAllString(guide, "")
	var b strings.Builder
	fmt.Fprintf(&b, "haldir 8 %q haldir Haldir\n==\n"+
		"# NAME\nhaldir - %s\n"+
		"# SYNOPSIS\n**haldir** *COMMAND*\n\n"+
		"# QUICK START%s\n"+
		"# COMMANDS\n",
		date.Format("Jan 2006"), root.Short, guide)
	for _, cmd := range root.Commands() {
		if cmd.IsAvailableCommand() {
			fmt.Fprintf(&b, "**haldir-%s**(8)\n: %s\n\n", cmd.Name(), cmd.Short)
		}
	}
	b.WriteString(`# FILES
/etc/haldir/haldir.toml, /etc/haldir/conf.d/\*.toml
: The configuration: **haldir.toml**(5).

/usr/share/doc/haldir/
: The documentation in docs/, and complete configurations in examples/.

/var/lib/haldir/, /run/haldir/
: Events and requests of operators, and the state of the running daemon.
`)
	return render(b.String())
}

// referencePage converts the reference of the keys to haldir.toml(5).
func referencePage(text string, date time.Time) []byte {
	_, afterIntro, _ := strings.Cut(text, "\n## ")
	text = "## " + afterIntro
	text = contents.ReplaceAllString(text, "")
	text = section.ReplaceAllStringFunc(text, strings.ToUpper)
	text = item.ReplaceAllString(text, "$1  ") // a line break, without a bullet and an empty line
	markdown := fmt.Sprintf("haldir.toml 5 %q haldir Haldir\n==\n"+
		"# NAME\nhaldir.toml - the configuration of haldir\n\n%s\n"+
		"# SEE ALSO\n**haldir**(8), and complete files in /usr/share/doc/haldir/examples/\n",
		date.Format("Jan 2006"), text)
	return render(markdown)
}

// render converts Markdown to a manual page. Links to pages become paths, and words are neither hyphenated nor
// justified, because many are keys and paths.
func render(text string) []byte {
	text = pathLink.ReplaceAllString(text, "$1")
	text = link.ReplaceAllString(text, "$1 ($2)")
	page := md2man.Render([]byte(text))

	// Insert the roff requests before the first heading.
	const (
		heading   = "\n.SH "
		noHyphens = "\n.nr HY 0\n.nh"
		alignLeft = "\n.ad l"
	)
	return bytes.Replace(page, []byte(heading), []byte(noHyphens+alignLeft+heading), 1)
}
