package cli

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config/source"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestMain(m *testing.M) { os.Exit(testenv.Main(m)) }

func TestStatusOnARealServerSpeaksOfIt(t *testing.T) {
	testenv.Root(t)
	testenv.Must(t, testenv.SetUp("lo", "192.0.2.11/32"))
	const text = `[[vrrp]]
name = 'edge'
interface = 'eth0'
router_id = 51
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ['192.0.2.100/24']
[[service]]
name = 'web'
listen = ['192.0.2.100:80']
forward = 'dr'
real = [{ address = '192.0.2.11' }]`
	for node, isRealServer := range map[string]bool{"rs1": true, "lvs1": false} {
		dir := t.TempDir()
		file := filepath.Join(dir, "haldir.toml")
		if err := os.WriteFile(file, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		var out strings.Builder
		c := statusCommand{
			output:      output{stdout: &out, stderr: &out},
			daemonFlags: daemonFlags{runDir: dir},
			config:      source.File{Path: file, Node: node},
		}
		err := c.status(t.Context())
		if err == nil {
			t.Fatalf("on %s: no error without a daemon\n%s", node, &out)
		}
		const notANode = "real server of web, not a node (remedy: run haldir status on lvs1 or lvs2"
		want, unwanted := "start haldir", notANode
		if isRealServer {
			want, unwanted = unwanted, want
		}
		if !strings.Contains(err.Error(), want) || strings.Contains(err.Error(), unwanted) {
			t.Errorf("on %s: %v, want %q and not %q", node, err, want, unwanted)
		}
		showsSetup := strings.HasPrefix(out.String(), "real server of web")
		if showsSetup != isRealServer {
			t.Errorf("on %s the output is\n%s", node, &out)
		}
	}
}
