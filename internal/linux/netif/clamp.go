package netif

import (
	"cmp"
	"context"
	"fmt"
	"net/netip"
)

// ClampTable is the name of the nftables table that holds the clamps. Its family is inet.
const ClampTable = "haldir_mss"

// Clamp lowers the MSS option of TCP connections from an address, so that the peer sends no
// larger segments. It never raises the option.
type Clamp struct {
	Address netip.Addr `json:"address"`
	Port    uint16     `json:"port"` // zero means all ports
	MSS     uint16     `json:"mss"`  // bytes
}

// String returns "192.0.2.100:80 to 1440".
func (c Clamp) String() string {
	return fmt.Sprintf("%s to %d", netip.AddrPortFrom(c.Address, c.Port), c.MSS)
}

// Compare orders clamps.
func (c Clamp) Compare(other Clamp) int {
	return cmp.Or(c.Address.Compare(other.Address), cmp.Compare(c.Port, other.Port), cmp.Compare(c.MSS, other.MSS))
}

// Clamps are the clamps in the kernel.
type Clamps = Rules[Clamp]

// ReadClamps reads the table. A kernel without nf_tables has none.
func (RealServer) ReadClamps(ctx context.Context) (Clamps, error) { return clampTable().read(ctx) }

// SetClamps replaces the table in one transaction, or removes it if want is empty.
func (RealServer) SetClamps(ctx context.Context, want []Clamp) error {
	return clampTable().set(ctx, want)
}
