//go:build !linux

package facts

import (
	"context"
	"errors"
	"net/netip"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/vrrp"
)

// Read supports only Linux.
func Read(context.Context, Wants) *Host {
	return &Host{Unknown: []Unknown{{"everything", "this system is not Linux"}}}
}

// ReadClientPorts supports only Linux.
func ReadClientPorts(ctx context.Context, _ []string, _ func() []netip.Addr) *Host {
	return Read(ctx, Wants{})
}

// ReadModules supports only Linux.
func (h *Host) ReadModules(...string) {}

// LookAround supports only Linux.
func LookAround(context.Context, Look) *Segment { return &Segment{} }

// HearAdverts supports only Linux.
func HearAdverts(context.Context, string, vrrp.Family, AdvertSink) error {
	return errors.ErrUnsupported
}

// LookAtFirewall supports only Linux.
func LookAtFirewall(context.Context, []nftrace.Packet) *Segment { return &Segment{} }

func listeningTCP() ([]socket, error) { return nil, errors.ErrUnsupported }
