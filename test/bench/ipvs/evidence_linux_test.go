package ipvsbench

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/clientwatch"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// BenchmarkTrafficReading measures one reading of the clients' traffic, with a sample of the connection table.
func BenchmarkTrafficReading(b *testing.B) {
	for _, entries := range []uint32{10_000, 500_000} {
		b.Run(fmt.Sprint(entries), func(b *testing.B) {
			w := newWay(b, plainNAT)
			w.fill(entries)
			kernel := clientwatch.Kernel{
				Services:    w.ipvs.ReadServices,
				Connections: ipvsnl.Connections,
				Addresses:   netif.NewAddresses().Read,
			}
			const readings = 20
			begin := time.Now()
			for range readings {
				w.in(w.director, func() error {
					listeners := []clientwatch.Listener{{Key: webKey, Protocol: ipvsctl.TCP}}
					// Without earlier readings there is always a sample.
					_, err := kernel.Read(b.Context(), new(clientwatch.Traffic), listeners)
					return err
				})
			}
			milliseconds := time.Since(begin).Milliseconds()
			b.ReportMetric(float64(milliseconds)/readings, "ms/reading")
		})
	}
}
