//go:build !linux

package facts

import (
	"context"
	"errors"

	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/vrrp"
)

// Read reports everything as unknown, because it needs Linux.
func Read(context.Context, Wants) *Host {
	return &Host{Unknown: []Unknown{{"everything", "this system is not Linux"}}}
}

// ReadClientPorts reports everything as unknown, because it needs Linux.
func ReadClientPorts(ctx context.Context, _ []string, _ func() []Way) *Host {
	return Read(ctx, Wants{})
}

// ReadModules does nothing, because it needs Linux.
func (h *Host) ReadModules(...string) {}

// LookAround returns an empty Segment, because it needs Linux.
func LookAround(context.Context, Look) *Segment { return &Segment{} }

// HearAdverts returns errors.ErrUnsupported, because it needs Linux.
func HearAdverts(context.Context, string, vrrp.Family, AdvertSink) error {
	return errors.ErrUnsupported
}

// LookAtFirewall returns an empty Segment, because it needs Linux.
func LookAtFirewall(context.Context, []nftrace.Packet) *Segment { return &Segment{} }

func listeningTCP() ([]socket, error) { return nil, errors.ErrUnsupported }
