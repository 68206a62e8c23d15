package netif

import (
	"cmp"
	"context"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// Protocol is the address protocol (IFA_PROTO) of every address that haldir adds: 'H'. The
// kernel's own values are below 4.
const Protocol = 0x48

// addressTag is how the kernel stores that an address is ours.
type addressTag int

const (
	tagByProtocol addressTag = iota // IFA_PROTO, from Linux 5.18 on
	tagByMetric                     // also by the metric, from Linux 4.18 on
)

// Address is an address of an interface.
type Address struct {
	Interface string       `json:"interface"`
	Prefix    netip.Prefix `json:"prefix"` // the address itself with its prefix length, not masked
}

// String returns "192.0.2.1/24 on eth0".
func (a Address) String() string { return fmt.Sprintf("%s on %s", a.Prefix, a.Interface) }

// Attributes are optional properties of an address. The zero value means the defaults.
type Attributes struct {
	Label     string     // only IPv4; defaults to the name of the interface
	Scope     string     // "global", "site", "link" or "host"; the default depends on the interface
	Broadcast netip.Addr // only IPv4; defaults to the last address of the network
	// NoRoute keeps the kernel from adding the route to the address's network.
	NoRoute bool
}

// PresentAddress is an address that the kernel has.
type PresentAddress struct {
	Address
	Ours  bool  `json:"ours"`  // tagged with Protocol, on an interface that Addresses.Interfaces accepts
	Proto uint8 `json:"proto"` // the tag, or zero
	// Tentative means that an IPv6 address cannot be a source yet, because duplicate
	// address detection is running or has failed.
	Tentative bool `json:"tentative,omitempty"`
	// Refused means that duplicate address detection found another owner, so that the
	// kernel does not use the address (RFC 4862, section 5.4).
	Refused bool   `json:"-"`
	Scope   string `json:"-"` // "global", "link", "host", "site" or a number
}

// AddressResult is the result of a Reconcile.
type AddressResult struct {
	Added   []Address // by this call, and verified
	Removed []Address // by this call, and verified
	Failed  []*ChangeError
	Present []PresentAddress // all addresses at the end, sorted

	// Reordered lists the addresses that were moved behind the host's own. OrderErr is why one could not be moved. It is
	// not part of Err, because the host has that address.
	Reordered []Address
	OrderErr  error
}

// Err returns all failures as one error, nil if there are none.
func (r AddressResult) Err() error { return joinFailures(r.Failed) }

// Addresses adds and removes addresses of this host. Only its method Read is safe for concurrent use.
type Addresses struct {
	// Interfaces reports whether this Addresses may add and remove addresses on an interface. Two users on one host,
	// such as the director process and haldir realserver, must not share an interface. Nil means all interfaces.
	Interfaces func(name string) bool
	// Attributes maps desired addresses to their attributes, if they need any. If one of our addresses has different
	// attributes, Reconcile replaces it.
	Attributes map[Address]Attributes
	// Senders lists the interfaces whose first address matters, because this host sends multicast from it. Reconcile puts
	// the host's own address first there. On other interfaces, it only restores the order within each network.
	Senders []string

	kernel addressKernel
	last   addressTable // the reading with which the last Change finished; the next one may reuse it
	lastAt time.Time    // when last was read; zero before the first Change has finished
	own    ownNetworks
}

// AddressChange is the interface that Change implements.
type AddressChange interface {
	// Remove removes our addresses that are not desired.
	Remove(ctx context.Context) error
	// Add adds some missing addresses and returns them. It returns none when it is done.
	Add(ctx context.Context) ([]Address, error)
	// Finish verifies the addresses and repairs them.
	Finish(ctx context.Context) (AddressResult, error)
}

// NewAddresses returns an Addresses for this process's network namespace.
func NewAddresses() *Addresses { return &Addresses{kernel: hostKernel()} }

// addressKernel is what Addresses needs from the kernel.
type addressKernel interface {
	read(ctx context.Context) (addressTable, error)
	// add returns fs.ErrExist if the address exists.
	add(link Link, prefix netip.Prefix, attrs Attributes, tag addressTag) error
	// await returns when the kernel accepts packets for a new IPv6 address, or after a
	// timeout.
	await(ctx context.Context, link Link, address netip.Addr)
	// remove returns syscall.EADDRNOTAVAIL if the address does not exist.
	remove(held heldAddress) error
	// removeNetworkRoute removes the route that the kernel added for an IPv6 address with our metric, if it still exists.
	removeNetworkRoute(held heldAddress) error
	// promote makes the kernel keep secondary addresses when their primary address is removed from the interface. The
	// setting lasts until undo is called. After a crash it stays enabled, which is harmless.
	promote(ifname string) (undo func() error, err error)
}

// tag returns a tag that this kernel certainly stores. A kernel that stores address protocols sets one for 127.0.0.1,
// so the table shows whether it does.
func (t addressTable) tag() addressTag {
	hasProtocol := func(h heldAddress) bool { return h.Proto != 0 && !h.byMetric }
	if slices.ContainsFunc(t.held, hasProtocol) {
		return tagByProtocol
	}
	return tagByMetric
}

// addressTable is one complete reading of the interfaces and addresses of this host.
type addressTable struct {
	links map[string]Link // by name
	held  []heldAddress   // all addresses in the kernel, ours or not
	// attributes holds the attributes of the desired addresses.
	attributes map[Address]Attributes
	// accepts is Addresses.Interfaces.
	accepts func(ifname string) bool
}

// heldAddress is a PresentAddress with properties that only this package needs.
type heldAddress struct {
	PresentAddress
	index      int          // the index of its interface
	secondary  bool         // IPv4: the kernel removes it together with its primary address
	peer       netip.Prefix // the other end of a point-to-point address; zero for other addresses
	attributes Attributes   // as the kernel reports them
	byMetric   bool         // tagged by its metric only
}

// Read lists all addresses of this host, ours or not.
func (a *Addresses) Read(ctx context.Context) ([]PresentAddress, error) {
	table, err := a.read(ctx)
	if err != nil {
		return nil, err
	}
	return table.present(), nil
}

func (a *Addresses) read(ctx context.Context) (addressTable, error) {
	table, err := a.kernel.read(ctx)
	if err != nil {
		return addressTable{}, fmt.Errorf("reading addresses: %w", err)
	}
	table.accepts = a.Interfaces
	for i, h := range table.held {
		table.held[i].Ours = h.Ours && !table.excludes(h.Interface)
	}
	return table, nil
}

// excludes reports whether an interface is reserved for another user of this package.
func (t addressTable) excludes(ifname string) bool { return t.accepts != nil && !t.accepts(ifname) }

func (t addressTable) present() []PresentAddress {
	list := make([]PresentAddress, 0, len(t.held))
	for _, h := range t.held {
		list = append(list, h.PresentAddress)
	}
	slices.SortStableFunc(list, func(a, b PresentAddress) int {
		return a.Address.Compare(b.Address)
	})
	return list
}

// Compare orders addresses by interface, address and prefix length.
func (a Address) Compare(b Address) int {
	return cmp.Or(cmp.Compare(a.Interface, b.Interface), comparePrefixes(a.Prefix, b.Prefix))
}

// sortedLinks returns the links in the order of their indexes.
func (t addressTable) sortedLinks() []Link {
	byIndex := func(a, b Link) int { return a.Index - b.Index }
	return slices.SortedFunc(maps.Values(t.links), byIndex)
}
