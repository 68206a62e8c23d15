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
	files := map[string]string{
		"name":     `"7"`,
		"id":       "077\n",
		"priority": "150",
		"vip":      "\ufeff192.0.2.100/24 \r\n",
		"preempt":  "false\n",
	}
	for name, text := range files {
		write(name, text)
	}
	const withReferences = `[[vrrp]]
name = { file = "DIR/name" }
interface = "eth0"
router_id = { file = "DIR/id" }
priority = { lvs1 = { credential = "priority" }, lvs2 = 100 }
preempt = { file = "DIR/preempt" }
addresses = [{ file = "DIR/vip" }]
track = [{ file = "DIR/tracked" }]
`
	load := func(known config.HostValues) (*config.Config, error) {
		opt := testHost()
		opt.Known = known
		text := strings.ReplaceAll(withReferences, "DIR", dir)
		return Texts(oneFile(text), opt)
	}
	summary := func(c *config.Config, err error) string {
		if err != nil {
			return err.Error()
		}
		v := c.VRRP[0]
		return fmt.Sprintf("name %s, ID %d, priority %d, preempt %t, addresses %v, trackers %d",
			v.Name, v.RouterID, v.Priority, v.Preempt, v.Addresses, len(v.Track))
	}
	const want = "name 7, ID 77, priority 150, preempt false, addresses [192.0.2.100/24], trackers 1"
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
		if !strings.HasPrefix(got, "a.toml:4:") {
			t.Errorf("with %q in the file: %s, want the line of router_id", text, got)
		}
		several := strings.Contains(got, "\n")
		if several || !strings.Contains(got, message) {
			t.Errorf("with %q in the file: %s, want only %q", text, got, message)
		}
	}
	// A restarted director and a rollback continue with the previous values.
	if got := summary(load(running.HostValues)); got != want {
		t.Errorf("with known values: %q, want %q", got, want)
	}
}
