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
		kernel := applied(b, size)
		ns := bulkNetns(b)
		h, err := ipvsnl.OpenNetNS(ns.Fd())
		if err != nil {
			b.Fatal(err)
		}
		c := haldirWith(b, ns, func(special int) string { return size.haldir(special, "master") })
		await(b, h, size.key(0), func(ipvsctl.LiveService) bool { return true })
		await(b, h, size.key(size.services-1), size.complete)
		complete := time.Now()
		status, err := api.NewClient(c.socket).Status(context.Background())
		closeErr := h.Close()
		if err := errors.Join(err, closeErr); err != nil {
			b.Fatal(err)
		}
		c.end()
		all = append(all, complete.Sub(status.Routers[0].Since))
		kernels = append(kernels, kernel)
	}
	slices.Sort(all)
	slices.Sort(kernels)
	middle := len(all) / 2
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(kernels[middle].Seconds()*1000, "ms-kernel")
	b.ReportMetric(all[0].Seconds()*1000, "ms-at-best")
	b.ReportMetric(all[middle].Seconds()*1000, "ms-median")
	b.ReportMetric(all[len(all)-1].Seconds()*1000, "ms-at-worst")
	b.ReportMetric(all[middle].Seconds()/kernels[middle].Seconds(), "takeover/kernel")
}

// applied returns the time that the kernel needs to create a table of a size.
func applied(b *testing.B, size bulk) time.Duration {
	b.Helper()
	h, err := ipvsnl.OpenNetNS(bulkNetns(b).Fd())
	if err != nil {
		b.Fatal(err)
	}
	var table ipvsctl.Table
	for i := range size.services {
		s := ipvsctl.Service{Key: size.key(i), Scheduler: "wrr"}
		for j := range size.servers {
			key := ipvsctl.DestKey{Address: netip.MustParseAddr(size.server(i, j)), Port: s.Key.Port}
			s.Dests = append(s.Dests, ipvsctl.Dest{Key: key, Forward: ipvsctl.DR, Weight: 10})
		}
		table = append(table, s)
	}
	ops := ipvsctl.Plan(table, nil, nil)
	began := time.Now()
	err = errors.Join(h.Apply(b.Context(), ops)...)
	took := time.Since(began)
	closeErr := h.Close()
	if err := errors.Join(err, closeErr); err != nil {
		b.Fatal(err)
	}
	return took
}
