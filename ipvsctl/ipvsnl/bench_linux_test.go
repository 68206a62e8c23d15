package ipvsnl_test

import (
	"errors"
	"fmt"
	"net"
	"syscall"
	"testing"
	"time"

	moby "github.com/moby/ipvs"

	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

// BenchmarkKernel loads and reads a table of 1,000 services with 10 servers each. For comparison,
// it also loads the table with the library moby/ipvs, which sends one request at a time.
func BenchmarkKernel(b *testing.B) {
	table := ipvstest.Pools(1000, 10)
	// Load into a new namespace each time: the kernel keeps deleted destinations for two minutes,
	// and searches them at each addition.
	b.Run("load", func(b *testing.B) {
		ops := ipvsctl.Plan(table, nil, nil)
		for b.Loop() {
			b.StopTimer()
			h, _ := openKernel(b)
			b.StartTimer()
			errs := h.Apply(b.Context(), ops)
			if err := errors.Join(errs...); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("read", func(b *testing.B) {
		h, _ := openKernel(b)
		reconcile(b, h, table, nil)
		for b.Loop() {
			if live, err := h.Read(b.Context()); err != nil || len(live) != len(table) {
				b.Fatalf("%d services, %v", len(live), err)
			}
		}
	})
	b.Run("one weight", func(b *testing.B) {
		h, _ := openKernel(b)
		reconcile(b, h, table, nil)
		for b.Loop() {
			op := ipvsctl.Op{Kind: ipvsctl.UpdateDest, Service: table[500], Dest: table[500].Dests[5]}
			op.Dest.Weight++
			errs := h.Apply(b.Context(), []ipvsctl.Op{op})
			if err := errors.Join(errs...); err != nil {
				b.Fatal(err)
			}
		}
	})
	b.Run("load with moby", func(b *testing.B) {
		for b.Loop() {
			b.StopTimer()
			_, ns := openKernel(b)
			other, err := moby.New(fmt.Sprintf("/proc/self/fd/%d", ns.Fd()))
			if err != nil {
				b.Fatal(err)
			}
			b.StartTimer()
			loadWithMoby(b, other, table)
			other.Close()
		}
	})
}

func loadWithMoby(b *testing.B, h *moby.Handle, table ipvsctl.Table) {
	b.Helper()
	for _, s := range table {
		service := &moby.Service{
			AddressFamily: syscall.AF_INET,
			Protocol:      uint16(s.Key.Protocol),
			Address:       net.IP(s.Key.Address.AsSlice()),
			Port:          s.Key.Port,
			SchedName:     s.Scheduler,
			Netmask:       0xffffffff,
		}
		if err := h.NewService(service); err != nil {
			b.Fatal(err)
		}
		for _, d := range s.Dests {
			dest := &moby.Destination{
				AddressFamily:   syscall.AF_INET,
				Address:         net.IP(d.Key.Address.AsSlice()),
				Port:            d.Key.Port,
				Weight:          int(d.Weight),
				ConnectionFlags: 3, // direct routing
			}
			if err := h.NewDestination(service, dest); err != nil {
				b.Fatal(err)
			}
		}
	}
}

// BenchmarkLoad loads tables into new namespaces, and also replays the same messages. The
// difference between the two is the time for reading, planning and encoding.
func BenchmarkLoad(b *testing.B) {
	sizes := []struct{ services, servers int }{
		{1000, 10},
		{10000, 4},
	}
	for _, size := range sizes {
		b.Run(fmt.Sprintf("%dx%d", size.services, size.servers), func(b *testing.B) {
			table := ipvstest.Pools(size.services, size.servers)
			ops := ipvsctl.Plan(table, nil, nil)
			best := map[string]time.Duration{}
			keepBest := func(what string, took time.Duration) {
				if before, known := best[what]; !known || took < before {
					best[what] = took
				}
			}
			for b.Loop() {
				_, ns := openKernel(b)
				replay, err := ipvsnl.NewReplay(ns.Fd(), ops)
				if err != nil {
					b.Fatal(err)
				}
				began := time.Now()
				err = replay.Run()
				keepBest("replay", time.Since(began))
				if err := errors.Join(err, replay.Close()); err != nil {
					b.Fatal(err)
				}
				h, _ := openKernel(b)
				began = time.Now()
				live, err := h.Read(b.Context())
				if err == nil {
					errs := h.Apply(b.Context(), ipvsctl.Plan(table, live, nil))
					err = errors.Join(errs...)
				}
				keepBest("load", time.Since(began))
				if err != nil {
					b.Fatal(err)
				}
			}
			replayMillis := best["replay"].Seconds() * 1000
			loadMillis := best["load"].Seconds() * 1000
			b.ReportMetric(0, "ns/op")
			b.ReportMetric(replayMillis, "ms-replay")
			b.ReportMetric(loadMillis, "ms-load")
			b.ReportMetric(loadMillis/replayMillis, "load/replay")
		})
	}
}
