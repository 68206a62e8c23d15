package ipvsbench

import (
	"errors"
	"fmt"
	"net"
	"os"
	"path/filepath"
	"sync"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkPeaks counts the clients that fail while real servers are slow or dead. The scenes of one setting play side
// by side, as services of one director with NAT.
func BenchmarkPeaks(b *testing.B) {
	settings := []struct {
		name  string
		start func(s *peakSite, lines string)
		lines string
	}{
		{"defaults", (*peakSite).startHaldir, ""},
		{"panic-50", (*peakSite).startHaldir, "panic = \"50%\"\n"},
		{"keepalived-same-timing", (*peakSite).startKeepalived, "connect_timeout 1\nretry 2\ndelay_before_retry 1"},
		{"keepalived-default-timeout", (*peakSite).startKeepalived, ""},
	}
	for _, size := range []int{2, 4} {
		for _, setting := range settings {
			b.Run(fmt.Sprintf("%d-servers/%s", size, setting.name), func(b *testing.B) {
				s := newPeakSite(b, size)
				setting.start(s, setting.lines)
				letRun(10 * time.Second) // for the election and the first checks
				s.playScenes()
			})
		}
	}
}

const (
	// firstPeakPort is the port of the first scene, for new connections and the checks.
	firstPeakPort = 8000
	// lastingOffset leads to the port for lasting connections, so that these do not sway the scheduler.
	lastingOffset = 1000
)

// peakSite has clients, a director, and a pool for each scene.
type peakSite struct {
	*testing.B
	size              int // of each pool
	clients, director *testenv.Netns
	pools             [][]*modelServer
}

func peakServer(i int) string { return fmt.Sprint("10.0.0.", 11+i) }

func newPeakSite(b *testing.B, size int) *peakSite {
	testenv.IPVS(b)
	s := &peakSite{B: b, size: size, clients: testenv.NewNetns(b), director: testenv.NewNetns(b)}
	servers := testenv.NewNetns(b)
	s.director.Connect(b, "front", s.clients)
	s.director.Connect(b, "back", servers)
	var errs []error
	s.clients.Do(b, func() { errs = append(errs, testenv.SetUp("front", "198.51.100.2/24")) })
	s.director.Do(b, func() {
		errs = append(errs,
			testenv.SetUp("front", "198.51.100.3/24"),
			testenv.SetUp("back", "10.0.0.1/24"),
			netif.WriteSysctl("net/ipv4/ip_forward", "1"))
	})
	servers.Do(b, func() {
		for i := range size {
			errs = append(errs, testenv.SetUp("back", peakServer(i)+"/24"))
		}
		errs = append(errs, netlink.RouteAdd(&netlink.Route{Gw: inside.AsSlice()}))
		for i, scene := range peakScenes {
			errs = append(errs, s.addPool(scene, firstPeakPort+i))
		}
	})
	testenv.Must(b, errors.Join(errs...))
	return s
}

func (s *peakSite) addPool(scene peakScene, port int) error {
	var pool []*modelServer
	s.Cleanup(func() { kill(pool) })
	for i := range s.size {
		model := new(modelServer)
		model.Handler = model
		model.behaviour.Store(&behaviour{work: scene.work})
		pool = append(pool, model)
		for _, port := range []int{port, port + lastingOffset} {
			listener, err := net.Listen("tcp", fmt.Sprint(peakServer(i), ":", port))
			if err != nil {
				return err
			}
			go func() { _ = model.Serve(listener) }() // until kill
		}
	}
	s.pools = append(s.pools, pool)
	return nil
}

func (s *peakSite) playScenes() {
	failed := make([]int64, len(peakScenes))
	lost := make([]int64, len(peakScenes))
	var playing sync.WaitGroup
	for i, scene := range peakScenes {
		testenv.Must(s, s.visit(firstPeakPort+i))
		playing.Go(func() {
			failed[i], lost[i] = s.runClients(firstPeakPort+i, func() { scene.play(s.pools[i]) })
		})
	}
	playing.Wait()
	s.ReportMetric(0, "ns/op")
	for i, scene := range peakScenes {
		s.ReportMetric(float64(failed[i]), scene.name+"-failed")
		s.ReportMetric(float64(lost[i]), scene.name+"-lost")
	}
}

const haldirPeakRouter = `[[vrrp]]
name = "edge"
interface = "front"
router_id = 100
priority = { lvs1 = 150 }
addresses = ["198.51.100.1/24"]
`

const haldirPeakService = `[[service]]
name = %q
listen = ["198.51.100.1:%d", "198.51.100.1:%d"]
forward = "nat"
check = { type = "http", port = %[2]d, path = "/health" }
`

func (s *peakSite) startHaldir(keys string) {
	text := haldirPeakRouter
	for i, scene := range peakScenes {
		text += fmt.Sprintf(haldirPeakService, scene.name, firstPeakPort+i, firstPeakPort+i+lastingOffset) + keys
		for j := range s.size {
			text += fmt.Sprintf("[[service.real]]\naddress = %q\n", peakServer(j))
		}
	}
	startHaldirWith(s.B, s.director, func(int) string { return text })
}

const keepalivedPeakServer = `real_server %s %d {
 HTTP_GET {
  url {
   path /health
   status_code 200
  }
  connect_port %d
  %s
 }
}
`

func (s *peakSite) startKeepalived(timing string) {
	text := ""
	for i := range peakScenes {
		for _, port := range []int{firstPeakPort + i, firstPeakPort + i + lastingOffset} {
			text += fmt.Sprintf("virtual_server %v %d {\n", virtual.Addr(), port)
			text += "delay_loop 2\nlb_algo wlc\nlb_kind NAT\nprotocol TCP\n"
			for j := range s.size {
				text += fmt.Sprintf(keepalivedPeakServer, peakServer(j), port, firstPeakPort+i, timing)
			}
			text += "}\n"
		}
	}
	path := filepath.Join(s.TempDir(), "keepalived.conf")
	err := os.WriteFile(path, []byte(text), 0o600)
	s.director.Do(s, func() { err = errors.Join(err, testenv.SetUp("front", "198.51.100.1/24")) })
	testenv.Must(s, err)
	args := testenv.KeepalivedArguments(testenv.KeepalivedChecker, path)
	s.director.Start(s.B, append([]string{"keepalived"}, args...)...)
}
