package reach

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/linux/tcpconn"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// sampleShare limits the load on a host with many sockets: we wait this many times as long as it took to list them.
	sampleShare = 100
	// maxLookups is how many hosts outside our own networks a sample looks up in the routing table.
	maxLookups = 32
)

// Sampler finds the ways that the VIPs' clients and the tracked servers use. The zero value is ready to use.
type Sampler struct {
	traffic tcpconn.Traffic
	next    time.Time
}

// Sample returns the value for Reading.Used. networks holds all of this host's own networks. With a nil config, it only
// stops watching. It ignores errors, because a way that isn't known to be used moves nothing.
func (s *Sampler) Sample(ctx context.Context, c *config.Config, networks []netip.Prefix) (used []string) {
	began := time.Now()
	if c == nil {
		s.traffic.Stop()
	}
	if c == nil || began.Before(s.next) {
		return nil
	}
	var tracked []uint16
	for _, v := range c.VRRP {
		tracked = append(tracked, doctor.TrackedPorts(c, v)...)
	}
	attached, distant := make(map[netip.Prefix]bool), make(map[netip.Addr]bool)
	_ = s.traffic.Each(ctx, c.VIPs(), tracked, func(conn tcpconn.Connection) {
		remote, isNear := conn.Remote.Addr(), false
		for _, network := range networks {
			isNear = isNear || network.Contains(remote)
			if network.Contains(remote) || network.Contains(conn.Local.Addr()) {
				attached[network] = true
			}
		}
		if !isNear && remote.IsGlobalUnicast() && len(distant) < maxLookups {
			distant[remote] = true
		}
	})
	for network := range attached {
		used = append(used, network.Masked().String())
	}
	for remote := range distant {
		if family := vrrp.FamilyOf(remote); needsDefaultRoute(ctx, remote) {
			used = slicesx.Include(used, route{family, false}.String(), route{family, true}.String())
		}
	}
	s.next = began.Add(sampleShare * time.Since(began))
	slices.Sort(used)
	return used
}

// needsDefaultRoute reports whether this host has no route to an address, or sends to it as to the rest of the world.
func needsDefaultRoute(ctx context.Context, to netip.Addr) bool {
	found, err := netif.RouteTo(ctx, to, netip.Addr{})
	if err != nil {
		return errors.Is(err, syscall.ENETUNREACH)
	}
	usual, err := netif.RouteTo(ctx, netif.RemoteAddress(to.Is6()), netip.Addr{})
	return err == nil && found == usual
}
