package secret

import (
	"encoding/hex"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"math"
	"os"
	"path/filepath"
	"strings"
	"unicode/utf8"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// ErrNoCredential means that systemd does not pass a credential to haldir.service, or that the service is not running.
var ErrNoCredential = errors.New("haldir.service is not running with this credential")

// Path returns the path of a secret's file. The argument is the secret's place: either "file PATH", or "credential
// NAME" for a secret that systemd passes to haldir.service.
func Path(where string) string {
	kind, name, _ := strings.Cut(where, " ")
	if kind == "credential" {
		return filepath.Join(credentialsFolder(), name)
	}
	return name
}

// Values maps placeholders to the secrets that were read from files. A configuration contains only the placeholders. So
// a digest, a saved file or an ID that is made from the configuration reveals nothing about the secrets.
type Values map[string]Text

// delimiter begins and ends a placeholder. It is a character of Unicode's private use area.
const delimiter = "\uf8ff"

// Placeholder returns the text that stands for a secret, given its place (see Path). JSON encoding does not change the
// placeholder.
func Placeholder(where string) string {
	return delimiter + hex.EncodeToString([]byte(where)) + delimiter
}

// Hidden reports whether a text is a placeholder.
func Hidden(text string) bool { return strings.HasPrefix(text, delimiter) }

// Where returns the text that Placeholder was called with.
func Where(placeholder string) string {
	where, _ := hex.DecodeString(strings.Trim(placeholder, delimiter))
	return string(where)
}

// Resolve reads and returns the secret if its argument is a placeholder, and returns other text unchanged. A final
// newline in the file is not part of the secret.
func Resolve(text string) (string, error) { return resolve(text, true) }

// ResolveValue is Resolve for a value that is not secret, so other users may read its file.
func ResolveValue(text string) (string, error) { return resolve(text, false) }

func resolve(text string, private bool) (string, error) {
	if !Hidden(text) {
		return text, nil
	}
	where := Where(text)
	path := Path(where)
	name, credential := strings.CutPrefix(where, "credential ")
	found, err := readFile(path, private)
	switch {
	case credential && errors.Is(err, fs.ErrNotExist):
		return "", fmt.Errorf("%w%s", ErrNoCredential,
			phrase.Remedyf("add LoadCredential=%s:FILE to the unit, then run systemctl restart haldir", name))
	case err != nil:
		return "", err
	}

	line := strings.TrimSuffix(string(found), "\n")
	line = strings.TrimSuffix(line, "\r")
	switch {
	case line == "":
		return "", fmt.Errorf("%s is empty", path)
	case !utf8.ValidString(line):
		return "", fmt.Errorf("%s is not UTF-8 text", path)
	}
	return line, nil
}

// Hide returns the placeholder of a secret, or text itself if it is not a secret.
func (v Values) Hide(text string) string {
	for placeholder, value := range v {
		if string(value) == text {
			return placeholder
		}
	}
	return text
}

// Reveal returns the secret if its argument is a placeholder, and returns other text unchanged. The secret is empty if
// it could not be read.
func (v Values) Reveal(text string) string {
	if Hidden(text) {
		return string(v[text])
	}
	return text
}

// RevealJSON replaces each placeholder in JSON, also where strings are encoded in hexadecimal.
func (v Values) RevealJSON(text string) string {
	for placeholder, value := range v {
		quoted, _ := json.Marshal(string(value))     // a string has no error
		escaped := string(quoted[1 : len(quoted)-1]) // without the quotation marks
		text = strings.ReplaceAll(text, placeholder, escaped)

		hexPlaceholder := hex.EncodeToString([]byte(placeholder))
		hexValue := hex.EncodeToString([]byte(value))
		text = strings.ReplaceAll(text, hexPlaceholder, hexValue)
	}
	return text
}

// Save writes the secrets of the running and the previous configuration to a file, which must exist only in memory. All
// other ways to write the secrets print a mask.
func Save(memory *os.File, running, previous Values) error {
	var plain [2]map[string]string
	for i, v := range []Values{running, previous} {
		plain[i] = make(map[string]string, len(v))
		for placeholder, value := range v {
			plain[i][placeholder] = string(value)
		}
	}
	data, err := json.Marshal(plain)
	if err != nil {
		return err
	}
	if _, err := memory.WriteAt(data, 0); err != nil {
		return err
	}
	return memory.Truncate(int64(len(data)))
}

// Load reads what Save wrote. An empty file has no secrets.
func Load(memory *os.File) (running, previous Values, err error) {
	var all [2]Values
	fromStart := io.NewSectionReader(memory, 0, math.MaxInt64)
	err = json.NewDecoder(fromStart).Decode(&all)
	if errors.Is(err, io.EOF) {
		err = nil
	}
	return all[0], all[1], err
}
