package cli

import (
	"fmt"
	"go/scanner"
	"go/token"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// Every command that a remedy or another message recommends exists, with its flags.
func TestMessagesNameOnlyValidCommands(t *testing.T) {
	root := New("1.2.3", io.Discard, io.Discard)
	root.InitDefaultHelpCmd()
	named := regexp.MustCompile(`([Rr]un |[Rr]emedy: |[Ss]ee )?\bhaldir ([a-z]+(?: [\w%\[\]-]+)*)`)
	found := 0
	for place, text := range stringLiterals(t) {
		for _, m := range named.FindAllStringSubmatch(text, -1) {
			leadIn, command := m[1], m[2]
			words := strings.Fields(command)
			isPreposition := words[0] == "on" || words[0] == "as"
			recommended := leadIn != "" && !isPreposition
			isCommand := subcommand(root, words[0]) != nil
			if !isCommand && !recommended {
				continue // a sentence about haldir
			}
			found++
			if err := validateSentence(root, words); err != nil {
				t.Errorf("%s: haldir %s: %v", place, command, err)
			}
		}
	}
	if found < 100 {
		t.Errorf("found only %d commands", found)
	}
	for _, wrong := range []string{"stats", "status --al there", "realserver apply --check", "drain %s --wait"} {
		if err := validateSentence(root, strings.Fields(wrong)); err == nil {
			t.Errorf("haldir %s is accepted", wrong)
		}
	}
}

// validateSentence checks the command at the beginning of a sentence. The command ends before a word that is neither
// a flag, nor a subcommand, nor a placeholder.
func validateSentence(root *cobra.Command, words []string) error {
	cmd := root
	for len(words) > 0 && subcommand(cmd, words[0]) != nil {
		cmd = subcommand(cmd, words[0])
		words = words[1:]
	}
	if cmd == root {
		return fmt.Errorf("there is no command %s", words[0])
	}
	cmd.InitDefaultHelpFlag()
	for _, word := range words {
		name, isFlag := strings.CutPrefix(word, "--")
		isProse := word[0] >= 'a' && word[0] <= 'z'
		switch {
		case isFlag && cmd.Flag(name) == nil:
			return fmt.Errorf("%s has no flag %s", cmd.CommandPath(), word)
		case isProse:
			return nil
		}
	}
	return nil
}

func subcommand(cmd *cobra.Command, name string) *cobra.Command {
	for _, sub := range cmd.Commands() {
		if sub.Name() == name {
			return sub
		}
	}
	return nil
}

// stringLiterals returns the string literals of all code but the tests, by their places.
func stringLiterals(t *testing.T) map[token.Position]string {
	literals := make(map[token.Position]string)
	files := token.NewFileSet()
	scanFile := func(path string, _ fs.DirEntry, err error) error {
		isCode := filepath.Ext(path) == ".go" && !strings.HasSuffix(path, "_test.go")
		if err != nil || !isCode {
			return err
		}
		source, err := os.ReadFile(path)
		if err != nil {
			return err
		}
		file := files.AddFile(path, files.Base(), len(source))
		var s scanner.Scanner
		s.Init(file, source, nil, 0) // ignore errors and skip comments
		for {
			at, kind, text := s.Scan()
			if kind == token.EOF {
				break
			}
			if kind == token.STRING {
				literals[files.Position(at)] = text
			}
		}
		return nil
	}
	root := testenv.Path(t, ".")
	testenv.Must(t, filepath.WalkDir(root, scanFile))
	return literals
}
