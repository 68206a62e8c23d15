package load

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestValuesComeFromFilesAndCredentials(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("CREDENTIALS_DIRECTORY", dir)
	write := func(name, text string) {
		t.Helper()
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for name, text := range map[string]string{
		"name":     `"7"`,
		"id":       "077\n",
		"priority": "150",
		"vip":      "\ufeff192.0.2.100/24 \r\n",
		"preempt":  "false\n",
	} {
		write(name, text)
	}
	load := func(known config.HostValues) (*config.Config, error) {
		opt := testHost()
		opt.Known = known
		return Texts([]config.Text{{
			Name: "a.toml",
			Text: strings.ReplaceAll(`[[vrrp]]
name = { file = "DIR/name" }
interface = "eth0"
router_id = { file = "DIR/id" }
priority = { lvs1 = { credential = "priority" }, lvs2 = 100 }
preempt = { file = "DIR/preempt" }
addresses = [{ file = "DIR/vip" }]
track = [{ file = "DIR/tracked" }]
`, "DIR", dir),
		}}, opt)
	}
	summary := func(c *config.Config, err error) string {
		if err != nil {
			return err.Error()
		}
		v := c.VRRP[0]
		return fmt.Sprintln(v.Name, v.RouterID, v.Priority, v.Preempt, v.Addresses, len(v.Track))
	}
	const want = "7 77 150 false [192.0.2.100/24] 1\n"
	running, err := load(config.HostValues{})
	if got := summary(running, err); got != want {
		t.Fatalf("got %q, want %q", got, want)
	}
	tests := map[string]string{
		"300":    "out of range",
		"one":    "expected a whole number, not a string",
		"1\n2\n": "its file has more than one line",
		"":       "is empty",
	}
	for text, message := range tests {
		write("id", text)
		got := summary(load(config.HostValues{}))
		if !strings.HasPrefix(got, "a.toml:4:") || !strings.Contains(got, message) || strings.Contains(got, "\n") {
			t.Errorf("with %q in the file: %s, want only %q", text, got, message)
		}
	}
	// A restarted director and a rollback continue with the previous values.
	if got := summary(load(running.HostValues)); got != want {
		t.Errorf("with known values: %q, want %q", got, want)
	}
}
