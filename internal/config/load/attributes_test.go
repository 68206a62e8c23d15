package load

import (
	"strings"
	"testing"
)

func TestOnePacketWithNATIsWarnedOf(t *testing.T) {
	tests := map[string]bool{
		`forward = "nat"`: true,
		`forward = "dr"`:  false,
		"forward = \"nat\"\npersistence = \"1m\"\npersistence_engine = \"sip\"": false,
	}
	const onePacket = `[[vrrp]]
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
`
	for keys, want := range tests {
		c, err := Texts(oneFile(onePacket+keys), testHost())
		if err != nil {
			t.Fatal(err)
		}
		got := c.Warnings.Error()
		warned := strings.Contains(got, "no client gets an answer")
		if warned != want {
			t.Errorf("with %s: %s", keys, got)
		}
	}
}
