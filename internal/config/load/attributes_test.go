package load

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestOnePacketWithNATIsWarnedOf(t *testing.T) {
	tests := map[string]bool{
		`forward = "nat"`: true,
		`forward = "dr"`:  false,
		"forward = \"nat\"\npersistence = \"1m\"\npersistence_engine = \"sip\"": false,
	}
	for keys, warned := range tests {
		c, err := Texts([]config.Text{{
			Name: "a.toml",
			Text: `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
[[service]]
name = "dns"
listen = ["192.0.2.100:53"]
protocol = "udp"
one_packet = true
real = [{ address = "192.0.2.11" }]
` + keys,
		}}, testHost())
		if err != nil {
			t.Fatal(err)
		}
		got := c.Warnings.Error()
		if strings.Contains(got, "no client gets an answer") != warned {
			t.Errorf("with %s: %s", keys, got)
		}
	}
}
