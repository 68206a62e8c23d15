package stories

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	rollingLasting = 20                     // connections of each lasting kind
	rollingPace    = 500 * time.Millisecond // between two requests, and between two short connections
	rollingPause   = 5 * time.Second        // after each step
	rollingTimeout = 10 * time.Second       // after which a connection without an answer counts as broken
)

// BenchmarkRollingRestart restarts both directors of a pair with direct routing in turn, and counts the connections that
// break: idle ones, busy ones, and short ones that last a second. Both programs run the kernel's sync daemons.
func BenchmarkRollingRestart(b *testing.B) {
	testenv.IPVS(b)
	b.Run("haldir", func(b *testing.B) {
		rollingRestart(b, func(n *lab.Node) (*lab.Program, error) {
			err := n.StartDirector()
			return n.Director, err
		})
	})
	b.Run("keepalived", func(b *testing.B) {
		keepalived := testenv.Program(b, "keepalived", "keepalived")
		rollingRestart(b, func(n *lab.Node) (*lab.Program, error) { return startKeepalived(n, keepalived) })
	})
}

// startKeepalived runs keepalived with both sync daemons. A node that returns waits until it has learned the connections
// that are in use.
func startKeepalived(n *lab.Node, keepalived string) (*lab.Program, error) {
	const text = `global_defs {
  vrrp_version 3
  lvs_sync_daemon eth0 id 51
}
vrrp_instance lab {
  interface eth0
  virtual_router_id 51
  priority %d
  preempt_delay 30
  virtual_ipaddress {
    192.0.2.100/24
  }
}
virtual_server 192.0.2.100 %d {
  lvs_sched rr
  lvs_method DR
  protocol TCP
  real_server 192.0.2.11 %[2]d {
  }
  real_server 192.0.2.12 %[2]d {
  }
}
`
	priorities := map[string]int{"d1": lab.Priority(0), "d2": lab.Priority(1)}
	conf := filepath.Join(n.RunDir(), "keepalived.conf")
	if err := os.WriteFile(conf, fmt.Appendf(nil, text, priorities[n.Name], keptPort), 0o644); err != nil {
		return nil, err
	}
	argv := []string{
		keepalived, "--dont-fork", "--log-console", "--no-syslog", "--use-file", conf,
		"--pid", conf + ".pid", "--vrrp_pid", conf + ".vrrp", "--checkers_pid", conf + ".check",
	}
	return n.NS.Start("keepalived on "+n.Name, n.LogPath("keepalived"), argv, nil)
}

func rollingRestart(b *testing.B, start func(*lab.Node) (*lab.Program, error)) {
	ctx, cancel := context.WithTimeout(b.Context(), 10*time.Minute)
	defer cancel()
	c := newRollingCluster(ctx, b)
	d1, d2 := c.Node("d1"), c.Node("d2")
	running := make(map[*lab.Node]*lab.Program)
	awaitMaster := func(master *lab.Node) {
		testenv.Must(b, lab.Await(ctx, master.Name+" to have the address", func(context.Context) error {
			has, err := holdsAddress(master, c.Spec.VIP())
			if err == nil && !has {
				return errors.New("it has not")
			}
			return err
		}))
		testenv.Must(b, syncx.Sleep(ctx, rollingPause))
	}
	up := func(n *lab.Node) {
		p, err := start(n)
		testenv.Must(b, err)
		running[n] = p
		awaitMaster(d1)
	}
	down := func(n, master *lab.Node) {
		testenv.Must(b, running[n].Signal(syscall.SIGTERM))
		testenv.Must(b, running[n].Wait(ctx))
		awaitMaster(master)
	}
	up(d1)
	up(d2)

	clients := rollingClients{cluster: c}
	rolling, end := context.WithCancel(ctx)
	defer end()
	clients.start(rolling)
	testenv.Must(b, syncx.Sleep(ctx, rollingPause))
	for b.Loop() {
		down(d1, d2)
		up(d1)
		down(d2, d1)
		up(d2)
	}
	end()
	clients.running.Wait()
	down(d2, d1)
	testenv.Must(b, running[d1].Signal(syscall.SIGTERM))
	testenv.Must(b, running[d1].Wait(ctx))

	b.ReportMetric(0, "ns/op")
	for name, t := range map[string]*tally{"idle": &clients.idle, "busy": &clients.busy, "short": &clients.short} {
		b.ReportMetric(float64(t.opened.Load()), name)
		b.ReportMetric(float64(t.broken.Load()), name+"-broken")
	}
}

// newRollingCluster returns a lab whose real servers echo.
func newRollingCluster(ctx context.Context, b *testing.B) *lab.Cluster {
	spec := lab.DefaultSpec(lab.ForwardDR)
	spec.Services = spec.Services[:1]
	spec.Lab.Interval = time.Second
	spec.Lab.Linger = 30 * time.Second
	spec.Lab.Extra = fmt.Sprintf(`[connection_sync]
interface = "eth0"
id = 51
[[service]]
name = "echo"
listen = ["192.0.2.100:%d"]
forward = "dr"
scheduler = "rr"
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12" }]
`, keptPort)
	binary, err := builtBinary()
	testenv.Must(b, err)
	c, err := lab.New(spec, lab.Options{Haldir: binary})
	testenv.Must(b, err)
	b.Cleanup(func() { testenv.Must(b, c.Close()) })
	testenv.Must(b, c.StartServers(ctx))
	for _, n := range c.Nodes(lab.KindReal) {
		testenv.Must(b, n.Do(func() error {
			config := net.ListenConfig{KeepAlive: -1}
			listener, err := config.Listen(ctx, "tcp", fmt.Sprint(":", keptPort))
			if err == nil {
				b.Cleanup(func() { _ = listener.Close() })
				go testenv.ServeEcho(listener)
			}
			return err
		}))
	}
	return c
}

type tally struct{ opened, broken atomic.Int64 }

// rollingClients are the clients of all kinds.
type rollingClients struct {
	cluster           *lab.Cluster
	running           sync.WaitGroup
	idle, busy, short tally
}

// start runs the clients until ctx ends.
func (r *rollingClients) start(ctx context.Context) {
	for range rollingLasting {
		r.running.Go(func() { r.use(ctx, &r.idle, time.Hour) })
		r.running.Go(func() { r.use(ctx, &r.busy, rollingPace) })
	}
	r.running.Go(func() {
		for syncx.Sleep(ctx, rollingPace) == nil {
			r.running.Go(func() {
				short, cancel := context.WithTimeout(ctx, time.Second)
				defer cancel()
				r.use(short, &r.short, time.Hour)
			})
		}
	})
}

// use opens a connection. It sends a request at once, after each pause, and when ctx ends.
func (r *rollingClients) use(ctx context.Context, t *tally, pause time.Duration) {
	t.opened.Add(1)
	var conn net.Conn
	err := r.cluster.Node(lab.Client).Do(func() (err error) {
		dialer := net.Dialer{Timeout: rollingTimeout, KeepAlive: -1}
		conn, err = dialer.Dial("tcp", netip.AddrPortFrom(r.cluster.Spec.VIP(), keptPort).String())
		return err
	})
	if err == nil {
		defer conn.Close()
		err = testenv.Echo(conn, 1, rollingTimeout)
	}
	for last := false; err == nil && !last; {
		last = syncx.Sleep(ctx, pause) != nil
		err = testenv.Echo(conn, 1, rollingTimeout)
	}
	if err != nil {
		t.broken.Add(1)
	}
}
