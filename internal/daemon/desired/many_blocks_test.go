package desired

import (
	"fmt"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func manyAnycastBlocks(count int) string {
	var text strings.Builder
	for i := range count {
		subnet := i / 250
		host := i%250 + 1
		address := fmt.Sprintf("10.0.%d.%d", subnet, host)
		fmt.Fprintf(&text, "[[anycast]]\nname = \"a%d\"\naddresses = [%q]\n", i, address)
		fmt.Fprintf(&text, "[[service]]\nname = \"s%d\"\nlisten = [\"%s:80\"]\n", i, address)
		text.WriteString("[[service.real]]\naddress = \"192.0.2.11\"\n")
	}
	return text.String()
}

func manySNATServices(count int) string {
	var text strings.Builder
	text.WriteString("[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 1\n")
	text.WriteString("priority = { lvs1 = 150, lvs2 = 100 }\naddresses = [\"192.0.2.100/24\"]\n")
	for i := range count {
		fmt.Fprintf(&text, "[[service]]\nname = \"s%d\"\nlisten = [\"192.0.2.100:%d\"]\n", i, 1000+i)
		text.WriteString("forward = \"snat\"\n[[service.real]]\naddress = \"192.0.2.11\"\n")
	}
	return text.String()
}

// BenchmarkManyBlocks reads a configuration, and derives what a reload needs of each block. Ten times the blocks should
// take about ten times as long.
func BenchmarkManyBlocks(b *testing.B) {
	measure := func(name, text string) {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				c, err := load.Texts([]config.Text{{Name: "haldir.toml", Text: text}}, load.Options{Node: "lvs1"})
				testenv.Must(b, err)
				roles := make(map[string]Role)
				for _, block := range c.Anycast {
					roles[block.Name] = Role{Anycast: true}
					Offer(c, block)
				}
				Losses(c, c, roles, nil)
				SNATRules(c)
			}
		})
	}
	measure("100 anycast", manyAnycastBlocks(100))
	measure("1000 anycast", manyAnycastBlocks(1000))
	measure("300 snat", manySNATServices(300))
	measure("3000 snat", manySNATServices(3000))
}
