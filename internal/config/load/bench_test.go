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
	text.WriteString("[[vrrp]]\nname = \"edge\"\ninterface = \"eth0\"\nrouter_id = 51\npriority = 100\naddresses = [\"192.0.2.150/24\"]\n")
	for i := range 10000 {
		fmt.Fprintf(&text, "\n[[service]]\nname = \"s%05d\"\nlisten = [\"192.0.2.150:%d\"]\nscheduler = \"wrr\"\n",
			i, 10000+i)
		for j := range 4 {
			fmt.Fprintf(&text, "[[service.real]]\naddress = \"10.2.%d.%d\"\nweight = 1\n", i/250, (i*4+j)%250+1)
		}
	}
	texts := []config.Text{{Name: "haldir.toml", Text: text.String()}}
	for b.Loop() {
		if _, err := Texts(texts, testHost()); err != nil {
			b.Fatal(err)
		}
	}
}
