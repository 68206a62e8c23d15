package stories

import (
	"context"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// downloads is the number of long connections in each IP family.
const downloads = 2

// downloadSpec returns a lab with downloads and a little other traffic. A restarted node stays backup
// until the other node dies. service is added to each service, top to the top level.
func downloadSpec(forward, service, top string) lab.Spec {
	spec := dualStackSpec(forward)
	spec.Lab.Preempt = false
	spec.Lab.Extra = top
	spec.Client.UDP = 30
	spec.Client.TCP = 1
	stream := lab.Service{
		Name:     "download",
		Protocol: "tcp",
		Port:     lab.ServicePort + 1,
		Stream:   true,
		Extra:    service,
	}
	if forward == lab.ForwardNAT {
		stream.RealPort = lab.MappedPort + 1
	}
	for i := range spec.Services {
		spec.Services[i].Extra = service
	}
	spec.Services = append(spec.Services, stream)
	return spec
}

const connectionSync = "[connection_sync]\ninterface = \"" + lab.Interface + "\"\nid = 51\nrefresh = \"1s\"\n"

func TestDownloadsOutliveDirectorsWithSync(t *testing.T) {
	testenv.IPVS(t)
	tests := map[string]string{
		lab.ForwardDR:  "",
		lab.ForwardNAT: "",
		lab.ForwardTUN: "load = \"always\"\n",
	}
	for forward, service := range tests {
		t.Run(forward, func(t *testing.T) {
			spec := downloadSpec(forward, service, connectionSync)
			expectDownloadsSurvive(t, spec, func(p *pair, n *lab.Node) {
				count := downloads * len(p.Spec.Families())
				p.awaitLearned(n, count)
				loadedOnBackup := service != ""
				if loadedOnBackup {
					p.awaitAssigned(n, count)
				}
			})
		})
	}
}

// With stateless services, each director computes the real server from the client's address. NAT
// does not support this.
func TestDownloadsOutliveDirectorsWithoutState(t *testing.T) {
	testenv.IPVS(t)
	for _, forward := range []string{lab.ForwardDR, lab.ForwardTUN} {
		t.Run(forward, func(t *testing.T) {
			spec := downloadSpec(forward, "stateless = true\n", "")
			for i := range spec.Services {
				spec.Services[i].Scheduler = "mh"
			}
			expectDownloadsSurvive(t, spec, func(*pair, *lab.Node) {})
		})
	}
}

// expectDownloadsSurvive checks that downloads survive a planned handover and a crash. ready waits until a backup
// can take over the connections.
func expectDownloadsSurvive(t *testing.T, spec lab.Spec, ready func(*pair, *lab.Node)) {
	p := newPair(t, spec)
	all, err := startDownloads(timeoutContext(t, patience), t, p.Cluster, downloads)
	p.must(err)
	p.awaitMoreData(all)
	p.awaitAllUp(p.d2)
	ready(p, p.d2)

	p.stopDirector(p.d1)
	p.awaitState(p.d2, "master")
	p.awaitMoreData(all)
	p.must(p.d1.StartDirector())
	p.awaitState(p.d1, "backup")
	p.awaitPool(p.d2, spec.Lab.RealServers)
	p.awaitAllUp(p.d1)
	ready(p, p.d1)

	p.must(p.d2.Crash())
	p.awaitState(p.d1, "master")
	p.awaitMoreData(all)
	p.awaitMoreData(all)
}

// awaitMoreData checks that each download receives more data.
func (p *pair) awaitMoreData(all *Downloads) {
	p.t.Helper()
	if err := all.GoOn(timeoutContext(p.t, patience)); err != nil {
		p.logIPVS()
		p.t.Fatal(err)
	}
}

// awaitLearned waits until a director's kernel has count downloads, and checks the status of the
// connection sync. A backup must have learned them from the other director.
func (p *pair) awaitLearned(n *lab.Node, count int) {
	p.t.Helper()
	port := uint16(lab.ServicePort + 1)
	p.await(n.Name+" to learn connections", func(ctx context.Context) error {
		got := 0
		err := n.Do(func() error {
			return ipvsnl.Connections(ctx, func(c ipvsctl.Connection) bool {
				isDownload := c.Virtual.Port() == port && c.State == "ESTABLISHED"
				counts := c.Learned || n == p.d1 // d1 was the first master, so its entries can be its own
				if isDownload && counts {
					got++
				}
				return true
			})
		})
		if err == nil && got < count {
			err = fmt.Errorf("it has %d", got)
		}
		return err
	})
	status, err := n.Status(timeoutContext(p.t, patience))
	p.must(err)
	s := status.Sync
	if s == nil {
		p.t.Errorf("%s reports no connection sync", n.Name)
		return
	}
	if s.Listens == nil || !*s.Listens {
		p.t.Errorf("connection sync of %s is %+v, want it to listen", n.Name, s)
	}
	if s.Backlog == nil {
		p.t.Errorf("connection sync of %s is %+v, want it to report its backlog", n.Name, s)
	}
	reportsAll := s.Connections != nil && s.Connections.Own+s.Connections.Learned >= count
	if !reportsAll {
		p.t.Errorf("connection sync of %s has the connections %+v, want %d", n.Name, s.Connections, count)
	}
}

// awaitAssigned waits until a director's kernel has count connections to the real servers of the
// downloads. Connections that it learned before it had the real servers are assigned when the
// master sends them again.
func (p *pair) awaitAssigned(n *lab.Node, count int) {
	p.t.Helper()
	p.await("connections on "+n.Name+" to be assigned", func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		active := 0
		for _, s := range status.Services {
			for _, r := range s.Real {
				if strings.HasPrefix(s.Name, "download") {
					active += int(r.Active)
				}
			}
		}
		if active < count {
			return fmt.Errorf("its real servers have %d", active)
		}
		return nil
	})
}

// awaitAllUp waits until a director reports all real servers as up. Its kernel may not have them yet.
func (p *pair) awaitAllUp(n *lab.Node) {
	p.t.Helper()
	p.await("all real servers to be up on "+n.Name, func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Services {
			for _, r := range s.Real {
				if r.Health != api.HealthUp {
					return fmt.Errorf("service %s: %v is %s", s.Name, r.Address, r.Health)
				}
			}
		}
		return nil
	})
}

// logIPVS logs the services and the downloads in the directors' kernels.
func (p *pair) logIPVS() {
	// The ports of the downloads, as the kernel prints them.
	virtualPort := fmt.Sprintf(" %04X ", lab.ServicePort+1)
	realPort := fmt.Sprintf(" %04X ", lab.MappedPort+1)
	for _, n := range p.Nodes(lab.KindDirector) {
		for _, file := range []string{"ip_vs", "ip_vs_conn_sync"} {
			_ = n.Do(func() error {
				text, err := os.ReadFile("/proc/thread-self/net/" + file)
				for line := range strings.Lines(string(text)) {
					isDownload := strings.Contains(line, virtualPort) || strings.Contains(line, realPort)
					if file == "ip_vs" || isDownload {
						p.t.Logf("%s %s: %s", n.Name, file, strings.TrimSpace(line))
					}
				}
				return err
			})
		}
	}
}
