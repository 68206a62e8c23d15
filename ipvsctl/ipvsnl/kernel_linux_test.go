package ipvsnl_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/sirupsen/logrus"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvsnl"
	"github.com/haldir-lb/haldir/ipvsctl/ipvstest"
)

func TestMain(m *testing.M) {
	logrus.SetOutput(io.Discard) // moby/ipvs logs through it
	os.Exit(testenv.Main(m))
}

var comparer = cmp.Options{cmpopts.EquateComparable(ipvsctl.ServiceKey{}, ipvsctl.DestKey{}), cmpopts.EquateEmpty()}

// openKernel returns a Handle for a new network namespace.
func openKernel(t testing.TB) (*ipvsnl.Handle, *testenv.Netns) {
	t.Helper()
	testenv.IPVS(t)
	ns := testenv.NewNetns(t)
	h, err := ipvsnl.OpenNetNS(ns.Fd())
	if err != nil {
		t.Fatalf("opening: %v", err)
	}
	t.Cleanup(func() {
		_ = h.Close()
		clearTable(t, ns)
	})
	return h, ns
}

// clearTable deletes the services of a test. The module ip_vs cannot be unloaded as long as any service exists, and a
// namespace may exist longer than its test.
func clearTable(t testing.TB, ns *testenv.Netns) {
	t.Helper()
	h, err := ipvsnl.OpenNetNS(ns.Fd())
	if err != nil {
		t.Errorf("opening: %v", err)
		return
	}
	_, err = ipvsctl.NewReconciler(h).Reconcile(context.Background(), nil, ownsAll)
	closeErr := h.Close()
	if err := errors.Join(err, closeErr); err != nil {
		t.Errorf("clearing the table: %v", err)
	}
}

func ownsAll(ipvsctl.ServiceKey) bool { return true }

func reconcile(
	t testing.TB, h *ipvsnl.Handle, desired ipvsctl.Table, owned func(ipvsctl.ServiceKey) bool,
) ipvsctl.Result {
	t.Helper()
	result, err := ipvsctl.NewReconciler(h).Reconcile(t.Context(), desired, owned)
	if err := errors.Join(err, result.Err()); err != nil {
		t.Fatalf("reconciling: %v", err)
	}
	return result
}

func TestHandleKeepsTheContractOnTheKernel(t *testing.T) {
	testenv.IPVS(t)
	ipvstest.Contract(t, func(t *testing.T) ipvsctl.Handle {
		h, _ := openKernel(t)
		return h
	})
}

func TestOpenWithoutIPVS(t *testing.T) {
	testenv.NoIPVS(t)
	_, err := ipvsnl.Open()
	if !errors.Is(err, ipvsctl.ErrUnavailable) || !strings.Contains(err.Error(), "modprobe ip_vs") {
		t.Errorf("Open = %v, want %v and the remedy", err, ipvsctl.ErrUnavailable)
	}
}

func TestInfo(t *testing.T) {
	h, _ := openKernel(t)
	info, err := h.Info(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	proc, err := os.ReadFile("/proc/net/ip_vs")
	if err != nil {
		t.Fatal(err)
	}
	heading := fmt.Sprintf("IP Virtual Server version %s (size=%d)\n", info.Version, info.ConnTableSize)
	if !strings.HasPrefix(string(proc), heading) {
		t.Errorf("Info = %+v, but /proc/net/ip_vs starts with %.60q", info, proc)
	}
}

func TestTimeouts(t *testing.T) {
	h, _ := openKernel(t)
	before, err := h.Timeouts(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	withoutFin := ipvsctl.Timeouts{TCP: 77 * time.Second, UDP: 33 * time.Second}
	if err := h.SetTimeouts(t.Context(), withoutFin); err != nil {
		t.Fatal(err)
	}
	want := ipvsctl.Timeouts{TCP: 77 * time.Second, TCPFin: before.TCPFin, UDP: 33 * time.Second}
	if got, err := h.Timeouts(t.Context()); err != nil || got != want {
		t.Errorf("Timeouts = %+v, %v, want %+v", got, err, want)
	}
	fractional := ipvsctl.Timeouts{TCP: 1500 * time.Millisecond}
	if err := h.SetTimeouts(t.Context(), fractional); !errors.Is(err, ipvsctl.ErrRange) {
		t.Errorf("SetTimeouts of half seconds = %v, want %v", err, ipvsctl.ErrRange)
	}
}

func TestAdoptedServiceKeepsItsCounters(t *testing.T) {
	h, ns := openKernel(t)
	key := ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("127.0.0.2"), Port: 8080}
	here := ipvsctl.Dest{
		Key:     ipvsctl.DestKey{Address: addr("127.0.0.2"), Port: 8080},
		Forward: ipvsctl.Local,
		Weight:  1,
	}
	standby := ipvsctl.Dest{
		Key:     ipvsctl.DestKey{Address: addr("127.0.0.3"), Port: 8080},
		Forward: ipvsctl.Local,
		Weight:  0,
	}
	service := ipvsctl.Service{Key: key, Scheduler: "wrr", Dests: []ipvsctl.Dest{here}}
	reconcile(t, h, ipvsctl.Table{service}, nil)

	connect := serve(t, ns, "127.0.0.2:8080")
	for range 3 {
		connect()
	}
	read := func() (ipvsctl.LiveService, ipvsctl.LiveDest) {
		live, err := h.Read(t.Context())
		if err != nil || len(live) != 1 {
			t.Fatalf("Read = %v, %v", live, err)
		}
		i := slices.IndexFunc(live[0].Dests, func(d ipvsctl.LiveDest) bool { return d.Key == here.Key })
		return live[0], live[0].Dests[i]
	}
	testenv.Await(t, "3 connections in the counters", func() bool {
		s, d := read()
		counted := s.Stats.Conns == 3 && d.Stats.Conns == 3
		return counted && d.ActiveConns == 3 && d.Stats.InPackets > 0
	})

	// Zero resets only the counters of one service.
	other := ipvsctl.ServiceKey{Protocol: ipvsctl.TCP, Address: addr("127.0.0.9"), Port: 1}
	if err := h.Zero(t.Context(), other); !errors.Is(err, ipvsctl.ErrNoService) {
		t.Errorf("zeroing a service that is not there = %v, want %v", err, ipvsctl.ErrNoService)
	}

	// A new reconciler, as after a restart, changes every setting.
	here.Weight, here.Upper = 9, 100
	changed := ipvsctl.Table{{
		Key:         key,
		Scheduler:   "mh",
		Persistence: time.Minute,
		Dests:       []ipvsctl.Dest{here, standby},
	}}
	result := reconcile(t, h, changed, ownsAll)
	want := []ipvsctl.OpKind{ipvsctl.UpdateService, ipvsctl.AddDest, ipvsctl.UpdateDest}
	var got []ipvsctl.OpKind
	for _, op := range result.Ops {
		got = append(got, op.Kind)
	}
	if !slices.Equal(got, want) {
		t.Errorf("operations = %v, want %v", got, want)
	}
	s, d := read()
	kept := s.Stats.Conns == 3 && d.Stats.Conns == 3 && d.ActiveConns == 3
	if !kept || d.Weight != 9 {
		t.Errorf("after the changes: service %+v, destination %+v, want 3 connections in both and the new weight", s.Stats, d)
	}
	connect()
	testenv.Await(t, "the fourth connection in the counters", func() bool {
		s, d := read()
		counted := s.Stats.Conns == 4 && d.Stats.Conns == 4
		return counted && d.ActiveConns == 4 && d.PersistentConns == 1
	})
	if err := h.Zero(t.Context(), key); err != nil {
		t.Fatal(err)
	}
	s, d = read()
	zeroed := s.Stats.Conns == 0 && d.Stats.Conns == 0
	if !zeroed || d.ActiveConns != 4 {
		t.Errorf("zeroed: service %+v, destination %+v, want counters of 0 and 4 connections", s.Stats, d)
	}
}

// serve accepts connections in the namespace until the test ends. The function
// it returns opens one that stays open.
func serve(t *testing.T, ns *testenv.Netns, address string) (connect func()) {
	t.Helper()
	var listener net.Listener
	var err error
	ns.Do(t, func() { listener, err = net.Listen("tcp", address) })
	if err != nil {
		t.Fatal(err)
	}
	accepted := make(chan net.Conn, 16)
	go func() {
		defer close(accepted)
		for {
			c, err := listener.Accept()
			if err != nil {
				return
			}
			accepted <- c
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		for c := range accepted {
			_ = c.Close()
		}
	})
	return func() {
		t.Helper()
		var c net.Conn
		var err error
		ns.Do(t, func() { c, err = net.DialTimeout("tcp", address, testenv.Patience) })
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { _ = c.Close() })
	}
}

// An ordinary machine has ip_vs as a module that nothing has loaded yet.
func TestLoadableModuleDoesNotCountAsMissing(t *testing.T) {
	testenv.GuestOnly(t, "unloads ip_vs")
	testenv.Await(t, "ip_vs to be unloaded", func() bool { return tryUnload(t) })
	t.Run("without ip_vs", func(t *testing.T) {
		testenv.NoIPVS(t)
		t.Error("this test runs, although the kernel can load ip_vs")
	})
}

func TestTheModuleIsLoadedAgain(t *testing.T) {
	testenv.GuestOnly(t, "unloads ip_vs")
	h, _ := openKernel(t)
	reconcile(t, h, ipvstest.Pools(2, 2), nil)
	reconcile(t, h, nil, ownsAll)
	testenv.Await(t, "ip_vs to be unloaded", func() bool { return tryUnload(t) })
	// Reading makes the kernel load the module again. The family then has a new number.
	if live, err := h.Read(t.Context()); err != nil || len(live) != 0 {
		t.Fatalf("Read = %v, %v, want an empty table", live, err)
	}
	reconcile(t, h, ipvstest.Pools(2, 2), nil)
}

// tryUnload unloads ip_vs and its dependent modules, and reports whether that has succeeded.
func tryUnload(t *testing.T) bool {
	t.Helper()
	loaded := func() (modules []string) {
		b, err := os.ReadFile("/proc/modules")
		if err != nil {
			t.Fatal(err)
		}
		for line := range strings.Lines(string(b)) {
			name, _, _ := strings.Cut(line, " ")
			if strings.HasPrefix(name, "ip_vs") {
				modules = append(modules, name)
			}
		}
		return modules
	}
	for _, name := range loaded() {
		_ = unix.DeleteModule(name, unix.O_NONBLOCK)
	}
	return len(loaded()) == 0
}

func TestAnotherNamespaceIsAnotherTable(t *testing.T) {
	one, _ := openKernel(t)
	two, _ := openKernel(t)
	reconcile(t, one, ipvstest.Pools(2, 1), nil)
	reconcile(t, two, ipvstest.Pools(5, 1), nil)
	wantServices := map[*ipvsnl.Handle]int{one: 2, two: 5}
	for h, want := range wantServices {
		if live, err := h.Read(context.Background()); err != nil || len(live) != want {
			t.Errorf("Read = %d services, %v, want %d", len(live), err, want)
		}
	}
}

func TestCloseLeavesNoDescriptor(t *testing.T) {
	testenv.IPVS(t)
	before := openDescriptors(t)
	h, _ := openKernel(t)
	if _, err := h.Read(t.Context()); err != nil {
		t.Fatal(err)
	}
	if err := h.Close(); err != nil {
		t.Errorf("Close = %v", err)
	}
	if left := openDescriptors(t); left > before+1 { // one belongs to the namespace
		t.Errorf("%d descriptors after closing the handle, %d before", left, before)
	}
}

func openDescriptors(t *testing.T) int {
	t.Helper()
	list, err := filepath.Glob("/proc/self/fd/*")
	if err != nil {
		t.Fatal(err)
	}
	return len(list)
}
