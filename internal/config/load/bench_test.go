package load

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// BenchmarkLoad reads 10,000 services with four real servers each.
func BenchmarkLoad(b *testing.B) {
	var text strings.Builder
	text.WriteString(`[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = 100
addresses = ["192.0.2.150/24"]
`)
	const realsPerService, hostsPerNetwork = 4, 250
	const service = `
[[service]]
name = "s%05d"
listen = ["192.0.2.150:%d"]
scheduler = "wrr"
`
	for i := range 10000 {
		port := 10000 + i
		fmt.Fprintf(&text, service, i, port)
		network := i / hostsPerNetwork
		for j := range realsPerService {
			server := i*realsPerService + j
			host := 1 + server%hostsPerNetwork
			fmt.Fprintf(&text, "[[service.real]]\naddress = \"10.2.%d.%d\"\nweight = 1\n", network, host)
		}
	}
	texts := []config.Text{{Name: "haldir.toml", Text: text.String()}}
	for b.Loop() {
		if _, err := Texts(texts, testHost()); err != nil {
			b.Fatal(err)
		}
	}
}
