package load

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// loadText loads a file with this text, which must have no errors.
func loadText(t *testing.T, text string, opt Options) *config.Config {
	t.Helper()
	return load(t, writeTempFile(t, "a.toml", text), opt)
}

// tryLoadText is like loadText, but returns the error.
func tryLoadText(t *testing.T, text string, opt Options) (*config.Config, error) {
	t.Helper()
	return Files(writeTempFile(t, "a.toml", text), opt)
}

// goldenFile returns the path of the golden file that belongs to a configuration in testdata.
func goldenFile(path string) string { return strings.TrimSuffix(path, ".toml") + ".txt" }

// oneFile returns the argument of Texts for a file a.toml with this text.
func oneFile(text string) []config.Text {
	return []config.Text{{Name: "a.toml", Text: text}}
}

// matchesMessage reports whether got contains want. An empty want matches only an empty message.
func matchesMessage(got, want string) bool {
	if want == "" {
		return got == ""
	}
	return strings.Contains(got, want)
}

// errorText returns the message of an error, or "" for nil.
func errorText(err error) string {
	if err == nil {
		return ""
	}
	return err.Error()
}
