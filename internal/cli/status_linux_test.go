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
	for node, real := range map[string]bool{"rs1": true, "lvs1": false} {
		dir := t.TempDir()
		text := "[[vrrp]]\nname = 'edge'\ninterface = 'eth0'\nrouter_id = 51\npriority = { lvs1 = 150, lvs2 = 100 }\naddresses = ['192.0.2.100/24']\n" +
			"[[service]]\nname = 'web'\nlisten = ['192.0.2.100:80']\nforward = 'dr'\nreal = [{ address = '192.0.2.11' }]"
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
		says := func(text string) bool { return strings.Contains(err.Error(), text) }
		const notANode = "real server of web, not a node (remedy: run haldir status on lvs1 or lvs2"
		errorFits := err != nil && says(notANode) == real && says("start haldir") != real
		outputFits := strings.HasPrefix(out.String(), "real server of web") == real
		if !errorFits || !outputFits {
			t.Errorf("on %s: %v\n%s", node, err, &out)
		}
	}
}
