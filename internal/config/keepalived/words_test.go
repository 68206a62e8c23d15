package keepalived

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/fstest"
)

const latin1Comment = "# M\xfcller\n"

func withPassword(password string) string {
	return withLines(instance, "authentication {\nauth_type PASS\nauth_pass "+password+"\n}")
}

func importText(text string) (*Result, error) {
	return Import(fstest.MapFS{"a": {Data: []byte(text)}}, []Source{{Node: "lvs1", Path: "/a", Name: "a"}})
}

// If haldir sends a password that differs from keepalived's, both nodes become master.
func TestLatin1CommentLeavesThePasswordAlone(t *testing.T) {
	text, report := imported(t, latin1Comment+withPassword("grün"), nil)
	wantAll(t, text, `authentication = "grün"`)
	wantNone(t, report, "UTF-8")
}

func TestBytesThatAreNotUTF8AreReported(t *testing.T) {
	tests := map[string]struct{ text, says string }{
		"password": {withPassword("gr\xfcn"), "keepalived.conf:2: auth_pass: its first 8 bytes are not UTF-8"},
		"argument": {trackedBy("/bin/ask gr\xfcn"), `keepalived.conf:2: script "/bin/ask gr.n": contains bytes that`},
		"escape":   {trackedBy(`/bin/ask gr\374n`), `keepalived.conf:2: script "/bin/ask gr\374n": contains bytes`},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			text, report := imported(t, test.text, nil)
			wantAll(t, report, test.says)
			wantNone(t, text, "grün")
		})
	}
}

func TestNumericEscapesAreBytes(t *testing.T) {
	text, report := imported(t, trackedBy(`/bin/ask gr\303\274n \xc3\xa9`), nil)
	wantAll(t, text, `"/bin/ask", "grün", "é"`)
	wantNone(t, report, "UTF-8")
}

// The importer copies names into values and comments, and the result has to be UTF-8 wherever they end up.
func TestLatin1ByteOnAnyLineGivesAValidResult(t *testing.T) {
	paths, _ := filepath.Glob("testdata/cases/*/*.conf")
	seen := map[string]bool{} // the keywords that have been tried
	for _, path := range paths {
		data, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		text := string(data)
		for line := range strings.Lines(text) {
			words := strings.Fields(uncomment(line))
			if len(words) < 2 || seen[words[0]] {
				continue
			}
			seen[words[0]] = true
			changed := strings.ReplaceAll(text, words[1], words[1]+"\xfc")
			if _, err := importText(changed); errors.Is(err, errBug) {
				t.Errorf("%s, %s: %v", path, words[0], err)
			}
		}
	}
	if len(seen) < 50 {
		t.Errorf("tried only %d keywords", len(seen))
	}
}

func TestCarriageReturnInsideALineIsRefused(t *testing.T) {
	const table = "-A -t 192.0.2.100:80 -s wlc\r-a -t 192.0.2.100:80 -r 192.0.2.11:80 -g\r"
	_, keepalivedErr := importText(strings.ReplaceAll("# lvs1\n"+instance, "\n", "\r"))
	_, ipvsErr := ImportIPVS("a", strings.NewReader(table))
	for _, err := range []error{keepalivedErr, ipvsErr} {
		wantAll(t, fmt.Sprint(err), "a:1: there's a carriage return inside this line")
	}
}

func TestUTF16WithoutAMarkIsRefusedWithItsCause(t *testing.T) {
	file := utf16(strings.ReplaceAll(instance, "\n", "\r\n"))
	_, err := importText(strings.TrimPrefix(file, "\xff\xfe"))
	wantAll(t, fmt.Sprint(err), "NUL bytes", "UTF-8")
}
