package netif

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"
	"syscall"
	"testing"
)

// noTag is the protocol of an address that another program added.
const noTag = 0

// The values for a parameter named ipv6, which selects an IP family.
const (
	forIPv4 = false
	forIPv6 = true
)

// fakeKernel simulates the addresses of Linux.
type fakeKernel struct {
	links map[string]Link
	held  []heldAddress
	// ignores lists the tags that this kernel does not store.
	ignores []addressTag
	// noPromote means that /proc/sys is read-only.
	noPromote bool
	refuse    map[Address]error
	// beforeRead is called before each reading.
	beforeRead func(*fakeKernel)
	promoted   bool
	ops        []string
}

func newFakeKernel(names ...string) *fakeKernel {
	k := &fakeKernel{links: map[string]Link{}}
	for i, name := range names {
		k.links[name] = Link{Name: name, Index: i + 1}
	}
	return k
}

func (k *fakeKernel) read(context.Context) (addressTable, error) {
	if k.beforeRead != nil {
		k.beforeRead(k)
	}
	return addressTable{links: k.links, held: slices.Clone(k.held)}, nil
}

func (k *fakeKernel) add(link Link, prefix netip.Prefix, attrs Attributes, tag addressTag) error {
	addr := Address{link.Name, prefix}
	k.ops = append(k.ops, "add "+addr.String())
	if err := k.refuse[addr]; err != nil {
		return err
	}
	proto := uint8(Protocol)
	byMetric := slices.Contains(k.ignores, tagByProtocol)
	storesMetric := tag == tagByMetric && !slices.Contains(k.ignores, tagByMetric)
	if byMetric && !storesMetric {
		proto = noTag
	}
	if err := k.put(addr, proto); err != nil {
		return err
	}
	i := k.find(addr)
	attrs.Label = cmp.Or(attrs.Label, link.Name)
	k.held[i].attributes = attrs
	k.held[i].byMetric = byMetric
	return nil
}

// put adds an address with any tag.
func (k *fakeKernel) put(addr Address, proto uint8) error {
	index := k.links[addr.Interface].Index
	if k.find(addr) >= 0 {
		return fs.ErrExist
	}
	k.held = append(k.held, heldAddress{
		PresentAddress: PresentAddress{Address: addr, Proto: proto, Ours: proto == Protocol},
		index:          index,
		secondary:      addr.Prefix.Addr().Is4() && k.hasPrimary(index, addr.Prefix),
	})
	return nil
}

// find returns the position of an address in k.held, or -1.
func (k *fakeKernel) find(addr Address) int {
	return slices.IndexFunc(k.held, func(h heldAddress) bool { return h.Address == addr })
}

// hasPrimary reports whether an interface has a primary address in a network.
func (k *fakeKernel) hasPrimary(index int, prefix netip.Prefix) bool {
	return slices.ContainsFunc(k.held, func(h heldAddress) bool {
		sameNetwork := h.index == index && h.Prefix.Masked() == prefix.Masked()
		return sameNetwork && !h.secondary
	})
}

func (k *fakeKernel) await(_ context.Context, link Link, address netip.Addr) {
	k.ops = append(k.ops, fmt.Sprintf("await %s on %s", address, link.Name))
}

func (k *fakeKernel) remove(held heldAddress) error {
	k.ops = append(k.ops, "remove "+held.Address.String())
	if err := k.refuse[held.Address]; err != nil {
		return err
	}
	i := k.find(held.Address)
	if i < 0 {
		return syscall.EADDRNOTAVAIL
	}
	gone := k.held[i]
	k.held = slices.Delete(k.held, i, i+1)
	if gone.secondary || gone.Prefix.Addr().Is6() {
		return nil
	}
	isItsSecondary := func(h heldAddress) bool {
		sameNetwork := h.index == gone.index && h.Prefix.Masked() == gone.Prefix.Masked()
		return sameNetwork && h.secondary
	}
	if !k.promoted {
		k.held = slices.DeleteFunc(k.held, isItsSecondary)
		return nil
	}
	if heir := slices.IndexFunc(k.held, isItsSecondary); heir >= 0 {
		k.held[heir].secondary = false
	}
	return nil
}

func (k *fakeKernel) removeNetworkRoute(heldAddress) error { return nil }

func (k *fakeKernel) promote(string) (func() error, error) {
	if k.noPromote {
		return nil, fmt.Errorf("switching: %w", syscall.EROFS)
	}
	k.promoted = true
	return func() error {
		k.promoted = false
		return nil
	}, nil
}

func address(ifname, prefix string) Address { return Address{ifname, netip.MustParsePrefix(prefix)} }

func reconcile(t *testing.T, k *fakeKernel, desired ...Address) AddressResult {
	t.Helper()
	a := &Addresses{kernel: k}
	result, err := a.Reconcile(t.Context(), desired)
	if err != nil {
		t.Fatalf("Reconcile: %v", err)
	}
	return result
}
