package director

import (
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
)

// BenchmarkStatus measures the work of the director for one haldir status. Each service has four real servers with
// checks.
func BenchmarkStatus(b *testing.B) {
	for _, services := range []int{100, 10000} {
		b.Run(fmt.Sprint(services), func(b *testing.B) {
			path := filepath.Join(b.TempDir(), "haldir.toml")
			withoutChecks := largeText(services, 4, 10)
			text := strings.ReplaceAll(withoutChecks,
				"scheduler = \"wrr\"\n",
				"scheduler = \"wrr\"\n[service.check]\ntype = \"tcp\"\n")
			if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
				b.Fatal(err)
			}
			c, err := load.Files(path, load.Options{Node: "lvs1"})
			if err != nil {
				b.Fatal(err)
			}
			n := newSingleNodeWith(b, c, applytest.NewHost())
			defer n.end()
			n.start()
			for {
				table, err := n.host.Table(b.Context())
				if err == nil && len(table) == services {
					break
				}
				time.Sleep(10 * time.Millisecond)
			}
			for b.Loop() {
				began := time.Now()
				s, err := n.director.backend.Status(b.Context())
				if err != nil {
					b.Fatal(err)
				}
				b.ReportMetric(milliseconds(time.Since(began)), "ms-to-make")
				answer, err := json.Marshal(s)
				if err != nil {
					b.Fatal(err)
				}
				megabytes := float64(len(answer)) / 1e6
				b.ReportMetric(megabytes, "MB")
			}
		})
	}
}
