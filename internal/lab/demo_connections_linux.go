package lab

import (
	"context"
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/drill/probe"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

const (
	// demoDownloads is the number of connections that the client opens before each step.
	demoDownloads = 5
	demoLinger    = 30 * time.Second
	// ConnectTimeout limits the opening of one connection.
	ConnectTimeout = 10 * time.Second
)

// forDemo returns a cluster that offers downloads, and has the settings that keep them. They have the port of the UDP
// requests, so that the status counts each real server once.
func (s Spec) forDemo() Spec {
	udp, _ := s.Service("udp")
	download := Service{Name: "download", Protocol: "tcp", Port: udp.Port, RealPort: udp.RealPort, Stream: true}
	others := slicesx.Filter(s.Services, func(other Service) bool {
		return other.Protocol != download.Protocol || other.Port != download.Port
	})
	s.Services = append(others, download)
	s.Client.TCP = 0
	s.Lab.Linger = demoLinger
	if s.Balances() {
		return s.withSync()
	}
	s.Lab.MaxPause = s.demoPause() + 500*time.Millisecond
	if !s.extraSets("track") && !s.extraSets("proxy") { // otherwise the user decides when the VIP moves
		s.Lab.Extra = s.proxySetting() + s.Lab.Extra
	}
	return s
}

// runsProxies reports whether the nodes' responders are processes that the config watches.
func (s Spec) runsProxies() bool { return strings.Contains(s.Lab.Extra, s.proxySetting()) }

// withSync returns a cluster with connection sync. It keeps what the extra lines already set.
func (s Spec) withSync() Spec {
	if !strings.Contains(s.Lab.Extra, "[connection_sync]") {
		s.Lab.Extra += fmt.Sprintf("\n[connection_sync]\ninterface = %q\nid = %d\n", Interface, RouterID)
	}
	load := regexp.MustCompile(`(?m)^\s*load\s*=`)
	s.Services = slices.Clone(s.Services)
	for i, service := range s.Services {
		if s.Lab.Forward == ForwardTUN && !load.MatchString(service.Extra) { // the sync of a tunnel requires it
			s.Services[i].Extra = "load = \"always\"\n" + service.Extra
		}
	}
	return s
}

// openDownloads opens connections, to show what a step does to them.
func (d *demo) openDownloads(ctx context.Context) (open probe.Lasting, err error) {
	udp, _ := d.Spec.Service("udp")
	target := netip.AddrPortFrom(d.Spec.VIP(), udp.Port)
	err = d.Node(Client).Do(func() error {
		open, err = probe.OpenLasting(ctx, target, demoDownloads, ConnectTimeout)
		return err
	})
	return open, err
}

// awaitServersUp waits until no real server is down according to the node's own checks. A backup can notice a recovery
// later than the master, and if it took over before that, it would reset the server's connections.
func (n *Node) awaitServersUp(ctx context.Context) error {
	return Await(ctx, n.Name+" to find all real servers up", func(ctx context.Context) error {
		status, err := n.Status(ctx)
		if err != nil {
			return err
		}
		for _, s := range status.Services {
			if down, found := slicesx.Find(s.Real, api.RealStatus.UnexpectedlyDown); found {
				return fmt.Errorf("%s of service %s is down", down.Address, s.Name)
			}
		}
		return nil
	})
}

// awaitLearned waits until the connection sync has brought the downloads to the node's kernel.
func (n *Node) awaitLearned(ctx context.Context, downloads probe.Lasting) error {
	missing := make(map[string]bool)
	for _, download := range downloads {
		missing[download.LocalAddr().String()] = true
	}
	found := func(c ipvsctl.Connection) bool {
		if c.Protocol == ipvsctl.TCP {
			delete(missing, c.Client.String())
		}
		return len(missing) > 0
	}
	return Await(ctx, n.Name+" to learn the downloads", func(ctx context.Context) error {
		err := n.Do(func() error { return ipvsnl.Connections(ctx, found) })
		if err == nil && len(missing) > 0 {
			err = fmt.Errorf("it lacks %d", len(missing))
		}
		return err
	})
}
