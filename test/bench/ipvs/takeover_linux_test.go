package ipvsbench

import (
	"context"
	"errors"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
)

// BenchmarkTakeover measures the time from becoming master until the kernel has the last service
// with load = "master", and compares it with the time that the kernel needs for the same messages.
func BenchmarkTakeover(b *testing.B) {
	size := bulk{services: 1000, servers: 10}
	var all, kernels []time.Duration
	for b.Loop() {
		kernel := timeInKernel(b, size)
		ns := bulkNetns(b)
		h, err := ipvsnl.OpenNetNS(ns.Fd())
		if err != nil {
			b.Fatal(err)
		}
		c := startHaldirWith(b, ns, func(special int) string { return size.haldirConfig(special, "master") })
		awaitService(b, h, size.key(0), inAnyState)
		awaitService(b, h, size.key(size.services-1), size.complete)
		complete := time.Now()
		status, err := api.NewClient(c.socket).Status(context.Background())
		closeErr := h.Close()
		if err := errors.Join(err, closeErr); err != nil {
			b.Fatal(err)
		}
		c.Stop()
		becameMaster := status.Routers[0].Since
		all = append(all, complete.Sub(becameMaster))
		kernels = append(kernels, kernel)
	}
	slices.Sort(all)
	slices.Sort(kernels)
	middle := len(all) / 2
	b.ReportMetric(0, "ns/op")
	reportMilliseconds(b, kernels[middle], "ms-kernel")
	reportMilliseconds(b, all[0], "ms-at-best")
	reportMilliseconds(b, all[middle], "ms-median")
	reportMilliseconds(b, all[len(all)-1], "ms-at-worst")
	reportRatio(b, all[middle], kernels[middle], "takeover/kernel")
}

// timeInKernel returns the time that the kernel needs to create a table of a size.
func timeInKernel(b *testing.B, size bulk) time.Duration {
	b.Helper()
	ns := bulkNetns(b)
	h, err := ipvsnl.OpenNetNS(ns.Fd())
	if err != nil {
		b.Fatal(err)
	}
	var table ipvsctl.Table
	for i := range size.services {
		s := ipvsctl.Service{Key: size.key(i), Scheduler: "wrr"}
		for j := range size.servers {
			address := netip.MustParseAddr(size.server(i, j))
			key := ipvsctl.DestKey{Address: address, Port: s.Key.Port}
			s.Dests = append(s.Dests, ipvsctl.Dest{Key: key, Forward: ipvsctl.DR, Weight: 10})
		}
		table = append(table, s)
	}
	ops := ipvsctl.Plan(table, nil, nil)
	began := time.Now()
	applyErr := errors.Join(h.Apply(b.Context(), ops)...)
	took := time.Since(began)
	closeErr := h.Close()
	if err := errors.Join(applyErr, closeErr); err != nil {
		b.Fatal(err)
	}
	return took
}
