package ipvstest

import (
	"cmp"
	"context"
	"slices"
	"sync"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// FakeSync is an ipvsctl.SyncHandle in memory.
type FakeSync struct {
	// Interfaces lists the names of the existing interfaces.
	Interfaces []string

	mu      sync.Mutex
	daemons []ipvsctl.SyncDaemon
	err     error
}

var _ ipvsctl.SyncHandle = (*FakeSync)(nil)

// Fail makes every call fail with err, until Fail is called with nil.
func (f *FakeSync) Fail(err error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.err = err
}

// SyncDaemons implements ipvsctl.SyncHandle.
func (f *FakeSync) SyncDaemons(ctx context.Context) ([]ipvsctl.SyncDaemon, error) {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := cmp.Or(f.err, ctx.Err()); err != nil {
		return nil, err
	}
	return slices.Clone(f.daemons), nil
}

// StartSync implements ipvsctl.SyncHandle.
func (f *FakeSync) StartSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := cmp.Or(f.err, ctx.Err()); err != nil {
		return err
	}
	if f.find(d.Role) >= 0 {
		return ipvsctl.ErrExist
	}
	d = d.Canonical()
	if !slices.Contains(f.Interfaces, d.Interface) || !d.Group.IsMulticast() {
		return ipvsctl.ErrInvalid
	}
	const ethernetPayload = 1472 // an MTU of 1500 without the headers of IPv4 and UDP
	d.MaxLen = cmp.Or(d.MaxLen, ethernetPayload)
	f.daemons = append(f.daemons, d)
	slices.SortFunc(f.daemons, func(a, b ipvsctl.SyncDaemon) int {
		return cmp.Compare(a.Role, b.Role)
	})
	return nil
}

// StopSync implements ipvsctl.SyncHandle.
func (f *FakeSync) StopSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	f.mu.Lock()
	defer f.mu.Unlock()
	if err := cmp.Or(f.err, ctx.Err()); err != nil {
		return err
	}
	i := f.find(d.Role)
	if i < 0 {
		return ipvsctl.ErrNoDaemon
	}
	f.daemons = slices.Delete(f.daemons, i, i+1)
	return nil
}

func (f *FakeSync) find(role ipvsctl.SyncRole) int {
	return slices.IndexFunc(f.daemons, func(d ipvsctl.SyncDaemon) bool { return d.Role == role })
}
