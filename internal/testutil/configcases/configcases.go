// Package configcases reads and writes txtar archives of configurations with mistakes. In such an archive, each
// NAME.toml is followed by NAME.txt, the message that the loader reports for it.
//
// An archive is plain text, so three marks stand for what it cannot contain: <NUL> and <E9> for these bytes, and <EOF>
// for the end of a file without a final newline.
package configcases

import (
	"os"
	"strings"
	"testing"

	"golang.org/x/tools/txtar"
)

var unescape = strings.NewReplacer("<NUL>", "\x00", "<E9>", "\xe9", "<EOF>\n", "")

// A Case is a configuration and its message.
type Case struct {
	Name    string // without an extension
	Message string // empty if the archive has none yet

	escaped string
}

// Text returns the contents of the configuration file.
func (c *Case) Text() string { return unescape.Replace(c.escaped) }

// An Archive is a file with cases.
type Archive struct {
	Cases []*Case

	path    string
	comment []byte
}

// Read reads the archive at path.
func Read(tb testing.TB, path string) *Archive {
	tb.Helper()
	parsed, err := txtar.ParseFile(path)
	if err != nil {
		tb.Fatal(err)
	}
	a := &Archive{path: path, comment: parsed.Comment}
	var last *Case
	for _, f := range parsed.Files {
		name, isConfiguration := strings.CutSuffix(f.Name, ".toml")
		switch {
		case isConfiguration:
			last = &Case{Name: name, escaped: string(f.Data)}
			a.Cases = append(a.Cases, last)
		case last != nil && f.Name == last.Name+".txt":
			last.Message = string(f.Data)
		default:
			tb.Fatalf("%s: %s is neither a configuration nor the message of the one before it", path, f.Name)
		}
	}
	return a
}

// Write replaces the file of the archive, with the present messages of its cases.
func (a *Archive) Write(tb testing.TB) {
	tb.Helper()
	packed := &txtar.Archive{Comment: a.comment}
	for _, c := range a.Cases {
		configuration := txtar.File{Name: c.Name + ".toml", Data: []byte(c.escaped)}
		message := txtar.File{Name: c.Name + ".txt", Data: []byte(c.Message)}
		packed.Files = append(packed.Files, configuration, message)
	}
	if err := os.WriteFile(a.path, txtar.Format(packed), 0o644); err != nil {
		tb.Fatal(err)
	}
}
