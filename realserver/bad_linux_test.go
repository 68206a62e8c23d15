package realserver

import (
	"errors"
	"net"
	"os"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestFullDiskStopsApplyBeforeAnyChange(t *testing.T) {
	testenv.HostOnly(t)
	segment(t)
	r, state := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	if err := unix.Mount("tmpfs", r.StateDir, "tmpfs", 0, "size=16k"); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := unix.Unmount(r.StateDir, 0); err != nil {
			t.Error(err)
		}
	})
	full := filepath.Join(r.StateDir, "full")
	const diskSize = 16 << 10 // as mounted above
	if err := os.WriteFile(full, make([]byte, diskSize), 0o600); err != nil {
		t.Fatal(err)
	}
	before := addresses(t)
	sysctls := confSysctls(t)
	err := r.Apply(t.Context(), state)
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "remedy: free space in "+r.StateDir) {
		t.Errorf("error = %v, want ENOSPC and a remedy", err)
	}
	if d := cmp.Diff(before, addresses(t), equateNetip); d != "" {
		t.Errorf("addresses (-before +after):\n%s", d)
	}
	if d := cmp.Diff(sysctls, confSysctls(t)); d != "" {
		t.Errorf("sysctls (-before +after):\n%s", d)
	}
	if left, err := os.ReadDir(r.StateDir); err != nil || len(left) != 1 {
		t.Errorf("in the state directory: %v, %v; want only the file that fills it", left, err)
	}
	// With free space it works.
	if err := os.Remove(full); err != nil {
		t.Fatal(err)
	}
	if err := r.Apply(t.Context(), state); err != nil {
		t.Error(err)
	}
	testenv.Must(t, r.Remove(t.Context()))
}

func TestVerifyFindsDuplicateAddress(t *testing.T) {
	testenv.HostOnly(t)
	far := segment(t)
	r, state := runnerOnHost(t, service("web", "dr", "192.0.2.100:80", "192.0.2.11"))
	if err := r.Apply(t.Context(), state); err != nil {
		t.Fatal(err)
	}
	expectAllOK(t, r, state)
	var mac string
	far.Do(t, func() {
		link, err := netlink.LinkByName("eth0")
		if err == nil {
			mac = link.Attrs().HardwareAddr.String()
			duplicate := &net.IPNet{IP: serverAddr.AsSlice(), Mask: net.CIDRMask(24, 32)}
			err = netlink.AddrAdd(link, &netlink.Addr{IPNet: duplicate})
		}
		if err != nil {
			t.Error(err)
		}
	})
	findings, err := r.Verify(t.Context(), state)
	if err != nil {
		t.Fatal(err)
	}
	found := ""
	for _, f := range findings {
		if !f.OK {
			found += f.Item + ": " + f.Got
		}
	}
	if want := "holders of 192.0.2.11 on eth0: this host and " + mac; found != want {
		t.Errorf("found %q, want %q", found, want)
	}
	if err := r.Remove(t.Context()); err != nil {
		t.Fatal(err)
	}
}

// Linux answers ARP on each interface for the addresses of all of them.
func TestOwnInterfaceIsNoOtherHolder(t *testing.T) {
	testenv.HostOnly(t)
	testenv.Root(t)
	pair := &netlink.Veth{Name: "eth0", PeerName: "eth1"}
	testenv.Must(t, netlink.LinkAdd(pair))
	t.Cleanup(func() { _ = netlink.LinkDel(pair) })
	testenv.Must(t, testenv.SetUp("eth0", serverAddr.String()+"/24"))
	testenv.Must(t, testenv.SetUp("eth1"))
	for _, name := range []string{"all", "eth1"} {
		zeroSysctl(t, name, "arp_ignore")
	}
	testenv.Await(t, "an answer of eth1", func() bool {
		answers, err := arp.Probe(t.Context(), "eth0", serverAddr, probeTimeout)
		testenv.Must(t, err)
		return len(answers) > 0
	})
	others, err := HostKernel().Claimants(t.Context(), "eth0", serverAddr)
	if err != nil || len(others) > 0 {
		t.Errorf("other holders: %v, %v; want none", others, err)
	}
}
