package healthcheck

import (
	"net"
	"net/netip"
	"os"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestLackOfPortsIsInconclusive(t *testing.T) {
	testenv.NewNetns(t).Do(t, func() {
		if err := os.WriteFile("/proc/sys/net/ipv4/ip_local_port_range", []byte("40000 40000"), 0); err != nil {
			t.Error(err)
			return
		}
		tcp, err := net.Listen("tcp4", ":40000")
		if err != nil {
			t.Error(err)
			return
		}
		defer tcp.Close()
		udp, err := net.ListenPacket("udp4", ":40000")
		if err != nil {
			t.Error(err)
			return
		}
		defer udp.Close()
		for _, network := range []string{"tcp", "udp"} {
			for _, source := range []string{"", "127.0.0.1"} {
				ctx, cancel := timeoutContext(t, time.Minute)
				to := Target{Address: netip.MustParseAddrPort("127.0.0.1:53"), Source: source}
				_, err := connect(ctx, network, to, nil)
				cancel()
				r := connectResult(err)
				if r.Outcome != Inconclusive || !strings.Contains(r.Detail, "local port") {
					t.Errorf("%s from %q: got %+v, want an inconclusive result that names the ports", network, source, r)
				}
			}
		}
	})
}
