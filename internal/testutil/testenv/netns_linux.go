package testenv

import (
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"

	"github.com/vishvananda/netlink"
	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// insideVariable marks the re-executed test process of Main.
const insideVariable = "HALDIR_TEST_INSIDE_NETNS"

// Main runs a package's tests in a new network namespace. Call it from TestMain as
// os.Exit(testenv.Main(m)). The namespace contains every goroutine and child process of the
// tests, and ends with them. Without root privileges, there is no new namespace, and tests
// that call Root skip.
func Main(m *testing.M) int {
	if os.Getenv(insideVariable) != "" {
		if err := SetUp("lo"); err != nil {
			println("setting up lo:", err.Error())
			return 1
		}
		return WatchRaces(m).Run()
	}
	if Rights() != nil {
		return WatchRaces(m).Run()
	}

	cmd := exec.Command("/proc/self/exe", os.Args[1:]...)
	cmd.Stdin = os.Stdin
	cmd.Stdout = os.Stdout
	cmd.Stderr = os.Stderr
	cmd.Env = append(os.Environ(), insideVariable+"=1")
	cmd.SysProcAttr = &syscall.SysProcAttr{Cloneflags: syscall.CLONE_NEWNET, Pdeathsig: syscall.SIGKILL}
	// Pdeathsig is tied to the thread that starts the child.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	err := cmd.Run()
	if cmd.ProcessState == nil {
		println("starting the tests in a new network namespace:", err.Error())
		return 1
	}
	return cmd.ProcessState.ExitCode()
}

// SetUp sets an interface of the current network namespace up and adds addresses, such as
// "192.0.2.1/24". The kernel uses them at once, without duplicate address detection.
// An address may exist already, as in the second run of -count.
func SetUp(name string, addresses ...string) error {
	link, err := netlink.LinkByName(name)
	if err != nil {
		return err
	}
	if err := netlink.LinkSetUp(link); err != nil {
		return err
	}
	for _, text := range addresses {
		address, err := netlink.ParseAddr(text)
		if err != nil {
			return err
		}
		address.Flags = unix.IFA_F_NODAD
		if err := netlink.AddrReplace(link, address); err != nil {
			return err
		}
	}
	return nil
}

// Running reports whether an interface of the current network namespace can send and receive.
func Running(name string) bool {
	link, err := netlink.LinkByName(name)
	return err == nil && link.Attrs().OperState == netlink.OperUp
}

// Netns is a network namespace that exists until its test ends.
type Netns struct {
	handle netns.NsHandle
}

// NewNetns creates a namespace with lo up. It skips the test without root.
func NewNetns(tb testing.TB) *Netns {
	tb.Helper()
	Root(tb)
	n := &Netns{}
	var err error
	osthread.Do(func() {
		n.handle, err = netns.New()
		if err == nil {
			err = SetUp("lo")
		}
	})
	if err != nil {
		tb.Fatalf("creating a network namespace: %v", err)
	}
	tb.Cleanup(func() { _ = n.handle.Close() })
	return n
}

// Connect joins the namespaces n and other with a veth pair. Both ends get the same name, and are down.
func (n *Netns) Connect(tb testing.TB, name string, other *Netns) {
	tb.Helper()
	attrs := netlink.NewLinkAttrs()
	attrs.Name = name
	pair := &netlink.Veth{LinkAttrs: attrs, PeerName: name, PeerNamespace: netlink.NsFd(other.Fd())}
	var err error
	n.Do(tb, func() { err = netlink.LinkAdd(pair) })
	Must(tb, err)
}

// Settle waits until the namespace's IPv6 addresses are usable, which takes a moment on a busy machine. It considers
// only addresses that skip duplicate address detection.
func (n *Netns) Settle(tb testing.TB) {
	tb.Helper()
	const pending = unix.IFA_F_NODAD | unix.IFA_F_TENTATIVE
	isPending := func(a nldump.Address) bool { return a.Flags&pending == pending }
	Await(tb, "the kernel to use the IPv6 addresses", func() bool {
		var addresses []nldump.Address
		var err error
		n.Do(tb, func() { addresses, err = nldump.Addresses(nldump.AllInterfaces) })
		return err == nil && !slices.ContainsFunc(addresses, isPending)
	})
}

// Zone returns the IPv6 zone of an interface. The name will not do: package net remembers one index for it, whichever
// namespace asks.
func (n *Netns) Zone(tb testing.TB, name string) string {
	tb.Helper()
	var link netlink.Link
	var err error
	n.Do(tb, func() { link, err = netlink.LinkByName(name) })
	Must(tb, err)
	return strconv.Itoa(link.Attrs().Index)
}

// Fd returns the descriptor of the namespace, valid until the test ends.
func (n *Netns) Fd() int { return int(n.handle) }

// Do runs fn on a thread in the namespace. Sockets and processes that fn creates stay in the namespace, but goroutines
// that fn starts run outside it.
func (n *Netns) Do(tb testing.TB, fn func()) {
	tb.Helper()
	var err error
	osthread.Do(func() {
		err = netns.Set(n.handle)
		if err == nil {
			fn()
		}
	})
	if err != nil {
		tb.Fatalf("entering a network namespace: %v", err)
	}
}
