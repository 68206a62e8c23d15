package ipvsnl

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"

	"github.com/mdlayher/netlink"

	"github.com/haldir-lb/haldir/ipvsctl"
)

var _ ipvsctl.SyncHandle = (*Handle)(nil)

// SyncDaemons implements ipvsctl.SyncHandle.
func (h *Handle) SyncDaemons(ctx context.Context) (daemons []ipvsctl.SyncDaemon, err error) {
	err = h.transact(ctx, func(l *link) error {
		role := func(d ipvsctl.SyncDaemon) ipvsctl.SyncRole { return d.Role }
		daemons, err = list(ctx, l, newRequest(cmdGetDaemon), decodeDaemon, role)
		return explain("listing the sync daemons", err)
	})
	slices.SortFunc(daemons, func(a, b ipvsctl.SyncDaemon) int {
		return cmp.Compare(a.Role, b.Role)
	})
	return daemons, err
}

// StartSync implements ipvsctl.SyncHandle.
func (h *Handle) StartSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	var b buffer
	if err := b.daemon(cmdNewDaemon, d, withSettings); err != nil {
		return err
	}
	return h.transact(ctx, func(l *link) error {
		_, err := l.ask(ctx, netlink.Acknowledge, b)
		return explainDaemon(d, err)
	})
}

// StopSync implements ipvsctl.SyncHandle. It sends the request a second time to verify that the daemon is
// gone, because the kernel does not acknowledge that it has stopped a daemon whose thread has not run yet.
func (h *Handle) StopSync(ctx context.Context, d ipvsctl.SyncDaemon) error {
	var b buffer
	if err := b.daemon(cmdDelDaemon, d, keyOnly); err != nil {
		return err
	}
	return h.transact(ctx, func(l *link) error {
		var twice messages
		for range 2 {
			_ = twice.add(func(to *buffer) error {
				*to = append(*to, b...)
				return nil
			})
		}
		verdicts := make([]error, 2)
		if err := l.send(ctx, &twice, verdicts); err != nil {
			return err
		}
		accepted := verdicts[0] == nil
		gone := errors.Is(verdicts[1], syscall.ESRCH)
		if accepted && !gone {
			return fmt.Errorf("%w: the daemon is still running", ipvsctl.ErrNotTaken)
		}
		return explainDaemon(d, verdicts[0])
	})
}

// explainDaemon translates the kernel's error for a request about a daemon.
func explainDaemon(d ipvsctl.SyncDaemon, err error) error {
	switch errnoOf(err) {
	case syscall.EEXIST:
		return newKernelError(ipvsctl.ErrExist, err, "")
	case syscall.ESRCH:
		return newKernelError(ipvsctl.ErrNoDaemon, err, "")
	case syscall.ENODEV:
		return newKernelError(ipvsctl.ErrInvalid, err, fmt.Sprintf("there is no interface %q", d.Interface))
	case syscall.EADDRNOTAVAIL:
		return newKernelError(ipvsctl.ErrInvalid, err, fmt.Sprintf("interface %q has no address to send from", d.Interface))
	case syscall.EINVAL:
		return newKernelError(ipvsctl.ErrInvalid, err,
			"the group must be multicast, and no service may have a destination of the other address family")
	}
	return explainCommon(err)
}
