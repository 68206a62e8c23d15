package cli

import (
	"os"
	"path/filepath"
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/admission"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const unusualServices = `
[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
interval = "1.5s"
priority = { "lvs1.example.org" = 150, lvs2 = 100 }
addresses = ["192.0.2.100/24", "192.0.2.101/24", "2001:db8::100/64"]
also = ["198.51.100.1/32"]

[[service]]
name = "marked"
listen = ["192.0.2.100-192.0.2.101:8000-8999"]
fwmark = 7
forward = "dr"
sorry = "192.0.2.9"
real = [{ address = "192.0.2.11" }, { address = "local" }]

[[service]]
name = "redirected"
listen = ["198.51.100.1:53", "[2001:db8::100]:53"]
protocol = "udp"
forward = "dr"
receive = "redirect"
real = [{ address = "192.0.2.11:5353" }, { address = "[2001:db8::11]:5353" }]

[[service]]
name = "tunneled"
listen = ["[2001:db8::100]:80"]
forward = "tun"
tunnel = { type = "gue", port = 6080, checksum = "full" }
real = [{ address = "203.0.113.11" }]
`

func TestJoinedRealServerIsSetUpAsWithTheWholeConfig(t *testing.T) {
	texts := map[string]string{"unusual": unusualServices}
	examples, err := filepath.Glob(filepath.Join(testenv.Path(t, "etc/examples"), "*.toml"))
	testenv.Must(t, err)
	for _, path := range examples {
		text, err := os.ReadFile(path)
		testenv.Must(t, err)
		texts[filepath.Base(path)] = string(text)
	}
	for name, text := range texts {
		read := func(text string) *config.Config {
			c, err := load.Texts([]config.Text{{Name: name, Text: text}}, load.Options{Node: "rs1"})
			if err != nil {
				t.Fatalf("%v in\n%s", err, text)
			}
			return c
		}
		whole := read(text)
		if len(whole.Services) == 0 {
			continue
		}
		sent := read(admission.RealServerConfig(whole))
		got, want := realserverCluster(read(admission.RealServerConfig(sent))), realserverCluster(whole)
		if !reflect.DeepEqual(got, want) {
			t.Errorf("%s: got\n%+v\nwant\n%+v", name, got, want)
		}
	}
}
