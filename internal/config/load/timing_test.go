package load

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
)

func TestPasswordCausesWarning(t *testing.T) {
	path := filepath.Join(t.TempDir(), "haldir.toml")
	text := minimal + "version = 2\nauthentication = \"s3cret\"\n"
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	c, err := Files(path, Options{})
	if err != nil {
		t.Fatal(err)
	}
	var got []string
	for _, w := range c.Warnings {
		got = append(got, w.Message)
	}
	if len(got) != 1 || !strings.Contains(got[0], "does not stop attackers") {
		t.Errorf("warnings %q", got)
	}
}
