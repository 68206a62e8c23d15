package netif

import (
	"context"
	"fmt"
	"net/netip"
)

// SilenceTable is the name of the nftables table that holds the silences. Its family is arp.
const SilenceTable = "haldir_realserver"

// Silence is a rule that drops the kernel's outgoing ARP packets if their sender is the given address. It works
// regardless of arp_ignore and arp_announce, and of the interface that holds the address. It does not affect packet
// sockets.
type Silence struct {
	Address netip.Addr `json:"address"` // IPv4
}

func (s Silence) String() string { return fmt.Sprintf("about %s", s.Address) }

// Compare orders silences.
func (s Silence) Compare(other Silence) int { return s.Address.Compare(other.Address) }

// Silences are the silences in the kernel.
type Silences = Rules[Silence]

// ReadSilences reads the table. A kernel without nf_tables has none.
func (RealServer) ReadSilences(ctx context.Context) (Silences, error) {
	return silenceTable().read(ctx)
}

// SetSilences replaces the table in one transaction, or removes it if the list want is empty. It returns an
// *UnsupportedError if the kernel does not support ARP rules.
func (RealServer) SetSilences(ctx context.Context, want []Silence) error {
	return silenceTable().set(ctx, want)
}
