package ipvsnl_test

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// While the kernel lists the services of one network namespace, it counts the services of all
// namespaces. If a container adds services in the meantime, the list of another namespace may have
// duplicates, and if it deletes some, others may be missing.
func TestUnchangedServicesStayWhileAContainerChangesItsOwnOnTheKernel(t *testing.T) {
	t.Run("adds and deletes", func(t *testing.T) {
		wantUnchangedWhile(t, func(apply applyFunc) {
			services := servicesAfter("172.16.0.0", ipvsctl.UDP, 40)
			apply(ipvsctl.AddService, services)
			apply(ipvsctl.DeleteService, services)
		})
	})
	t.Run("only adds", func(t *testing.T) {
		previous := netip.MustParseAddr("172.16.0.0")
		wantUnchangedWhile(t, func(apply applyFunc) {
			services := servicesAfter(previous.String(), ipvsctl.UDP, 1)
			apply(ipvsctl.AddService, services)
			previous = services[0].Key.Address
		})
	})
}

// applyFunc executes one kind of operation on each of the services.
type applyFunc func(ipvsctl.OpKind, ipvsctl.Table)

// wantUnchangedWhile reconciles unchanged services while the function change modifies those of another namespace.
func wantUnchangedWhile(t *testing.T, change func(apply applyFunc)) {
	h, _ := openKernel(t)
	_, elsewhere := openKernel(t)
	desired := servicesAfter("10.0.0.0", ipvsctl.TCP, 400)
	reconcile(t, h, desired, nil)

	other, err := ipvsnl.OpenNetNS(elsewhere.Fd())
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	go func() {
		var errs []error
		apply := func(kind ipvsctl.OpKind, services ipvsctl.Table) {
			for _, s := range services {
				op := ipvsctl.Op{Kind: kind, Service: s}
				failures := other.Apply(context.Background(), []ipvsctl.Op{op})
				errs = append(errs, failures...)
			}
		}
		for ctx.Err() == nil && len(errs) == 0 {
			change(apply)
		}
		errs = append(errs, other.Close())
		ended <- errors.Join(errs...)
	}()
	for range 10 {
		result, err := ipvsctl.NewReconciler(h).Reconcile(t.Context(), desired, ownsAll)
		if err != nil {
			t.Error(err)
		}
		for _, op := range result.Ops {
			if op.Kind == ipvsctl.DeleteService {
				t.Errorf("%v, which is desired", op)
			}
		}
		if len(result.Failed) > 0 {
			t.Errorf("services that always existed are reported as missing: %v", result.Err())
		}
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}

// servicesAfter returns n services at the addresses that follow the given one.
func servicesAfter(previous string, protocol ipvsctl.Protocol, n int) ipvsctl.Table {
	table := make(ipvsctl.Table, n)
	address := netip.MustParseAddr(previous)
	for i := range n {
		address = address.Next()
		key := ipvsctl.ServiceKey{Protocol: protocol, Address: address, Port: 53}
		table[i] = ipvsctl.Service{Key: key, Scheduler: "rr"}
	}
	return table
}
