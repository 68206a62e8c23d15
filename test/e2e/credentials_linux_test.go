package e2e

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// TestCredentialsOfSystemd runs a node to which systemd passes the URL of a webhook and the key of the pair. haldir
// must use both, and nothing that others can read may contain them.
func TestCredentialsOfSystemd(t *testing.T) {
	testenv.Long(t)
	testenv.Root(t)
	lan := newNetwork(t, "192.0.2.100")
	const path = "/hooks/S3CR3T"
	called := make(chan string, 1)
	recordCall := func(_ http.ResponseWriter, r *http.Request) {
		select {
		case called <- r.URL.Path:
		default: // only the first call matters
		}
	}
	hook := lan.serve("lvs1", "127.0.0.1:0", http.HandlerFunc(recordCall))
	hook.Start()
	key := secret.NewKey()
	// The node does not start without the key.
	home := lan.writeUnits("lvs1", `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100 }
interval = "100ms"
addresses = ["192.0.2.100/24"]
hmac = "enforce"
notify = { any = { url = { credential = "webhook" } } }
`)
	edited := filepath.Join(home, "systemd/user/haldir.service.d")
	testenv.Must(t, os.Mkdir(edited, 0o755))
	webhookFile := lan.write("webhook", hook.URL+path+"\n")
	keyFile := lan.write("lvs1.key", key)
	override := "[Service]\n" +
		"LoadCredential=webhook:" + webhookFile + "\n" +
		"LoadCredential=pair.key:" + keyFile + "\n"
	writeFile(t, filepath.Join(edited, "override.conf"), override, 0o644)
	node := lan.boot("lvs1", home)
	select {
	case got := <-called:
		if got != path {
			t.Errorf("the webhook is called at %s, want %s", got, path)
		}
	case <-time.After(testenv.Patience):
		t.Fatal("the webhook is not called")
	}

	check := func() string {
		return node.haldir("check", "--config", filepath.Join(lan.dir, "lvs1.toml"), "--node", "lvs1")
	}
	const valid = "The configuration is valid"
	const missing = "haldir.service is not running with this credential"
	running := check()
	if !strings.Contains(running, valid) || strings.Contains(running, missing) {
		t.Errorf("haldir check: %s", running)
	}
	log, err := os.ReadFile(filepath.Join(lan.dir, "lvs1.log"))
	testenv.Must(t, err)
	files, _ := node.inside("sh", "-c",
		`cat /proc/[0-9]*/environ /proc/[0-9]*/cmdline; find /run/haldir "$0" -type f -exec cat {} +`,
		filepath.Join(lan.dir, "lvs1-state")) // some processes end in the meantime
	if !strings.Contains(files, "CREDENTIALS_DIRECTORY=") || !strings.Contains(files, "internal-director") {
		t.Errorf("the environment or the arguments of haldir are missing: %q", files)
	}
	if strings.Contains(files, `"secret"`) {
		t.Errorf("the keys that sign adverts are saved: %s", files)
	}
	tests := map[string]string{
		"haldir check":                  running,
		"haldir status --json":          node.haldir("status", "--json"),
		"haldir status --all":           node.haldir("status", "--all"),
		"haldir events":                 node.haldir("events"),
		"the log":                       string(log),
		"a process or a file of haldir": files,
	}
	secretOfURL := filepath.Base(path)
	secretOfKey := strings.Fields(key)[1]
	for what, text := range tests {
		if strings.Contains(text, secretOfURL) || strings.Contains(text, secretOfKey) {
			t.Errorf("%s shows a secret: %s", what, text)
		}
	}

	// Before the service starts, its credentials do not exist.
	node.systemctl("stop", "haldir")
	stopped := check()
	if !strings.Contains(stopped, valid) || !strings.Contains(stopped, missing) {
		t.Errorf("haldir check without the service: %s", stopped)
	}
}
