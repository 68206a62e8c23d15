package realserver

import (
	"context"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// Kernel gives a Runner access to its host. Each method does all of its work or
// returns an error. To replace some methods, embed HostKernel() in a struct.
type Kernel interface {
	ReadSysctl(path string) (string, error)
	// ApplySysctls sets the sysctls in the list want. It restores sysctls that an earlier call set but that are no
	// longer in the list. Before the first change, it saves the previous values in the file at the path record.
	ApplySysctls(record string, want []netif.Sysctl) ([]netif.SysctlChange, error)
	RestoreSysctls(record string) (netif.SysctlRestore, error)

	// ReadAddresses lists all addresses. Our addresses have haldir's tag and are on an interface that Owns accepts. On
	// other interfaces, that tag marks the addresses that the director process added.
	ReadAddresses(ctx context.Context) ([]netif.PresentAddress, error)
	// ReconcileAddresses adds the desired addresses and removes our other ones.
	ReconcileAddresses(ctx context.Context, desired []netif.Address) (netif.AddressResult, error)

	// ReadTunnel reads the state of an interface of any type.
	ReadTunnel(ctx context.Context, name string) (netif.Tunnel, error)
	// EnsureTunnel creates a tunnel device if necessary, and sets it up.
	EnsureTunnel(ctx context.Context, name string, mtu int) error
	// RestoreTunnel returns a tunnel device to its previous state. The argument ours lists the MTUs that we set.
	RestoreTunnel(ctx context.Context, before netif.Tunnel, ours ...int) error

	// ReadRedirects and SetRedirects read and replace all rules of our nftables table.
	ReadRedirects(ctx context.Context) (netif.Redirects, error)
	SetRedirects(ctx context.Context, want []netif.Redirect) error

	// These methods read and replace the rules for each [Clamp] and [Silence]. CanSilence reports whether this kernel
	// supports silences.
	ReadClamps(ctx context.Context) (netif.Clamps, error)
	SetClamps(ctx context.Context, want []netif.Clamp) error
	ReadSilences(ctx context.Context) (netif.Silences, error)
	SetSilences(ctx context.Context, want []netif.Silence) error
	CanSilence() (bool, error)

	// These methods list, add and remove the UDP ports that receive GUE (Generic UDP Encapsulation).
	GUEPorts(ctx context.Context) ([]netip.AddrPort, error)
	AddGUEPort(ctx context.Context, port netip.AddrPort) error
	RemoveGUEPort(ctx context.Context, port netip.AddrPort) error

	// ReplyWays returns the routes that replies from an address of this host to clients would take.
	ReplyWays(ctx context.Context, from netip.Addr) ([]netif.Route, error)
	// Claimants returns the MAC addresses of other hosts on the segment that have the address.
	Claimants(ctx context.Context, ifname string, addr netip.Addr) ([]string, error)
	// Connections lists the open TCP connections.
	Connections(ctx context.Context) ([]netif.Connection, error)
}

// HostKernel is the Kernel of this process's network namespace.
func HostKernel() Kernel { return hostKernel{} }

type hostKernel struct{ netif.RealServer }

func (hostKernel) ReadSysctl(path string) (string, error) { return netif.ReadSysctl(path) }

func (hostKernel) ApplySysctls(record string, want []netif.Sysctl) ([]netif.SysctlChange, error) {
	return netif.ApplySysctls(record, want)
}

func (hostKernel) RestoreSysctls(record string) (netif.SysctlRestore, error) {
	return netif.RestoreSysctls(record)
}

// ourAddresses returns a manager for the addresses on the interfaces that Owns accepts.
func ourAddresses() *netif.Addresses {
	a := netif.NewAddresses()
	a.Interfaces = Owns
	return a
}

func (hostKernel) ReadAddresses(ctx context.Context) ([]netif.PresentAddress, error) {
	return ourAddresses().Read(ctx)
}

func (hostKernel) ReconcileAddresses(ctx context.Context, desired []netif.Address) (netif.AddressResult, error) {
	return ourAddresses().Reconcile(ctx, desired)
}

// probeTimeout is longer than any host on a segment needs to answer.
const probeTimeout = 250 * time.Millisecond

func (hostKernel) Claimants(ctx context.Context, ifname string, addr netip.Addr) ([]string, error) {
	answers, err := arp.Probe(ctx, ifname, addr, probeTimeout)
	var others []string
	for _, a := range answers {
		if !a.Own {
			others = append(others, a.MAC.String())
		}
	}
	return others, err
}
