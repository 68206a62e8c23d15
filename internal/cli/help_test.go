package cli

import (
	"flag"
	"io"
	"os"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

var update = flag.Bool("update", false, "rewrite the files in testdata")

func help(t *testing.T, command ...string) string {
	var b strings.Builder
	Run(t.Context(), "1.2.3", append(command, "--help"), &b, &b)
	return b.String()
}

func TestHelpGroupsTheCommands(t *testing.T) {
	const file = "testdata/help.txt"
	got := help(t)
	if *update {
		if err := os.WriteFile(file, []byte(got), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if want, err := os.ReadFile(file); err != nil || got != string(want) {
		t.Errorf("the help differs from %s (%v); -update rewrites it:\n%s", file, err, got)
	}
}

func TestExamplesFollowTheOpeningParagraph(t *testing.T) {
	example := "  tool" + strings.Repeat(" argument", 10) // too long for one line
	cmd := &cobra.Command{
		Use:     "tool",
		Long:    "Do the\nwork.\n\nSome details.",
		Example: example,
		Run:     func(*cobra.Command, []string) {},
	}
	var got strings.Builder
	cmd.SetOut(&got)
	printHelp(cmd, nil)
	want := "Do the work.\n\nExamples:\n" + example + "\n\nSome details.\n\nUsage:\n  tool\n"
	if got.String() != want {
		t.Errorf("the help is\n%s\nwant\n%s", &got, want)
	}
}

func TestHelpFitsEightyColumns(t *testing.T) {
	var visit func(*cobra.Command)
	visit = func(cmd *cobra.Command) {
		args := strings.Fields(cmd.CommandPath())[1:] // without the name of the program
		text := help(t, args...)
		for line := range strings.SplitSeq(text, "\n") {
			width := len([]rune(line))
			isExample := strings.Contains(cmd.Example, line)
			if width > helpWidth && !isExample {
				t.Errorf("%s: %q is too long", cmd.CommandPath(), line)
			}
		}
		for _, below := range cmd.Commands() {
			visit(below)
		}
	}
	visit(New("1.2.3", io.Discard, io.Discard))
}

func TestPackagesAndImageHaveTheDescriptionOfTheHelp(t *testing.T) {
	line, _, _ := strings.Cut(help(t), "\n")
	places := map[string]string{
		"etc/package/nfpm.yaml": "\ndescription: |\n  " + line + "\n",
		"scripts/image/main.go": `"` + line + `"`,
	}
	for file, want := range places {
		if !strings.Contains(testenv.Page(t, file), want) {
			t.Errorf("%s lacks %q", file, want)
		}
	}
}

func TestHelpBreaksNoCommand(t *testing.T) {
	root := &cobra.Command{Use: "tool"}
	group := &cobra.Command{Use: "maintenance"}
	root.AddCommand(group)
	group.AddCommand(&cobra.Command{Use: "off"})
	for words := range helpWidth {
		root.Long = "Run" + strings.Repeat(" a", words) + " tool\nmaintenance off --force now."
		var got strings.Builder
		root.SetOut(&got)
		printHelp(root, nil)
		if !strings.Contains(got.String(), "tool maintenance off --force") {
			t.Fatalf("the command is broken:\n%s", &got)
		}
	}
}
