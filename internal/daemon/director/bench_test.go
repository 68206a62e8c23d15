package director

import (
	"context"
	"fmt"
	"os"
	"path/filepath"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// largeText returns the configuration of a single director with n services, each with a number of real servers.
// weight applies to the last real server of the middle service.
func largeText(n, servers, weight int) string {
	var b strings.Builder
	b.WriteString(`[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = 150
interval = "1s"
addresses = ["192.0.2.100/24"]
`)
	for i := range n {
		fmt.Fprintf(&b, "\n[[service]]\nname = \"s%05d\"\nlisten = [\"192.0.2.100:%d\"]\nscheduler = \"wrr\"\n",
			i, 10000+i)
		for j := range servers {
			w := 10
			if i == n/2 && j == servers-1 {
				w = weight
			}
			const perNetwork = 250
			network := i / perNetwork
			host := i%perNetwork + 1
			fmt.Fprintf(&b, "[[service.real]]\naddress = \"10.%d.%d.%d\"\nweight = %d\n", j, network, host, w)
		}
	}
	return b.String()
}

// milliseconds converts a duration for a metric.
func milliseconds(d time.Duration) float64 { return float64(d.Microseconds()) / 1000 }

// percentile returns the duration that the given percentage of a sorted list does not exceed.
func percentile(sorted []time.Duration, percent int) time.Duration {
	return sorted[len(sorted)*percent/100]
}

// BenchmarkReload measures a reload that changes one weight, with a fake IPVS table.
func BenchmarkReload(b *testing.B) {
	sizes := []struct{ services, servers int }{
		{100, 4},
		{1000, 10},
		{10000, 4},
	}
	for _, size := range sizes {
		services, servers := size.services, size.servers
		b.Run(fmt.Sprintf("%dx%d", services, servers), func(b *testing.B) {
			path := filepath.Join(b.TempDir(), "haldir.toml")
			writeConfig := func(weight int) {
				text := largeText(services, servers, weight)
				if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
					b.Fatal(err)
				}
			}
			writeConfig(10)
			first, err := load.Files(path, load.Options{Node: "lvs1"})
			if err != nil {
				b.Fatal(err)
			}
			n := newSingleNodeWith(b, first, applytest.NewHost())
			defer n.end()
			n.path = path
			n.start()
			for {
				table, err := n.host.Table(b.Context())
				if err == nil && len(table) == services {
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			if _, err := n.director.backend.Reload(b.Context()); err != nil {
				b.Fatal(err)
			}
			weight := 10
			var touched time.Time
			n.host.FakeTable.Refuse(func(ipvsctl.Op) error {
				touched = time.Now()
				return nil
			})
			var took []time.Duration
			for b.Loop() {
				b.StopTimer()
				weight = 30 - weight // 20 and 10 in turn
				writeConfig(weight)
				n.host.FakeTable.Log()
				n.host.FakeTable.Reads()
				runtime.GC()
				b.StartTimer()
				began := time.Now()
				result, err := n.director.backend.Reload(context.Background())
				if err != nil || len(result.Changes) != 1 {
					b.Fatal(result, err)
				}
				b.StopTimer()
				ops := n.host.FakeTable.Log()
				reads := n.host.FakeTable.Reads()
				if len(ops) != 1 {
					b.Fatalf("%d operations, want 1", len(ops))
				}
				b.ReportMetric(float64(reads), "services-read")
				took = append(took, touched.Sub(began))
				b.StartTimer()
			}
			slices.Sort(took)
			b.ReportMetric(milliseconds(percentile(took, 50)), "ms-to-kernel")
			b.ReportMetric(milliseconds(took[0]), "ms-at-best")
		})
	}
}
