package vrrpsock_test

import (
	"fmt"
	"net"
	"net/netip"
	"os"
	"os/user"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

// frrPath is where Debian's package has the daemons.
const frrPath = "/usr/lib/frr"

// needFRR skips the test if FRR is not installed. Tests with FRR are long.
func needFRR(tb testing.TB) {
	tb.Helper()
	testenv.Long(tb)
	for _, name := range []string{"zebra", "vrrpd"} {
		testenv.Program(tb, "frr", filepath.Join(frrPath, name))
	}
}

// frr is a running vrrpd, with the zebra daemon that reports the interfaces to it.
type frr struct {
	*host
	dir   string
	vrrpd *testenv.Process
}

// startFRR starts the daemons as the peer of a router with the configuration cfg.
func (h *host) startFRR(cfg vrrp.RouterConfig, priority uint8) *frr {
	h.Helper()
	f := &frr{host: h, dir: frrDir(h.TB)}
	f.addMacvlan(cfg)
	f.start("zebra", "")
	testenv.Await(h.TB, "zebra", func() bool {
		_, err := os.Stat(filepath.Join(f.dir, "zserv"))
		return err == nil
	})
	version, keyword := 3, "ip"
	if cfg.Version == 2 {
		version = 2
	}
	if cfg.Family() == vrrp.IPv6 {
		keyword = "ipv6"
	}
	text := "interface eth0\n"
	line := func(format string, args ...any) {
		setting := fmt.Sprintf(format, args...)
		text += fmt.Sprintf(" vrrp %d %s\n", cfg.VRID, setting)
	}
	line("version %d", version)
	line("priority %d", priority)
	line("advertisement-interval %d", cfg.Interval.Milliseconds())
	for _, a := range cfg.Addresses {
		line("%s %v", keyword, a)
	}
	f.vrrpd = f.start("vrrpd", text) // it is killed before zebra, on which it depends
	return f
}

// frrDir makes a directory for the user of FRR, who cannot enter those of the tests.
func frrDir(tb testing.TB) string {
	tb.Helper()
	who, err := user.Lookup("frr")
	if err != nil {
		tb.Fatal(err)
	}
	uid, err := strconv.Atoi(who.Uid)
	if err != nil {
		tb.Fatal(err)
	}
	dir, err := os.MkdirTemp("", "frr")
	if err != nil {
		tb.Fatal(err)
	}
	tb.Cleanup(func() { _ = os.RemoveAll(dir) })
	if err := os.Chown(dir, uid, -1); err != nil {
		tb.Fatal(err)
	}
	return dir
}

// addMacvlan adds an interface with the MAC address and the IP addresses of the virtual router.
// vrrpd finds it by that MAC address.
func (f *frr) addMacvlan(cfg vrrp.RouterConfig) {
	f.Helper()
	family := byte(1)
	if cfg.Family() == vrrp.IPv6 {
		family = 2
	}
	f.withEth0(func(eth0 netlink.Link) {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = "vrrp"
		attrs.ParentIndex = eth0.Attrs().Index
		attrs.HardwareAddr = net.HardwareAddr{0, 0, 0x5e, 0, family, cfg.VRID}
		link := &netlink.Macvlan{LinkAttrs: attrs, Mode: netlink.MACVLAN_MODE_BRIDGE}
		f.must(netlink.LinkAdd(link))
		f.must(os.WriteFile("/proc/sys/net/ipv6/conf/vrrp/addr_gen_mode", []byte("1"), 0))
		for _, a := range cfg.Addresses {
			f.must(netlink.AddrAdd(link, f.address(a)))
		}
		f.must(netlink.LinkSetUp(link))
	})
}

func (f *frr) start(name, conf string) *testenv.Process {
	f.Helper()
	path := filepath.Join(f.dir, name+".conf")
	if err := os.WriteFile(path, []byte(conf), 0o644); err != nil {
		f.Fatal(err)
	}
	inside := func(start func()) { f.ns.Do(f.TB, start) }
	return testenv.StartProcess(f.TB, inside, "", filepath.Join(frrPath, name),
		"-f", path,
		"-P", "0",
		"-i", filepath.Join(f.dir, name+".pid"),
		"-z", filepath.Join(f.dir, "zserv"),
		"--vty_socket", f.dir,
		"--log", "stdout",
	)
}

func frrModes() []mode {
	version2 := config(0, time.Second)
	version2.Version = 2
	six := config(0, interopInterval)
	six.Addresses = []netip.Addr{local6, vip6}
	return []mode{
		{"version 3 over IPv4", alpha, beta, config(0, interopInterval)},
		{"version 3 over IPv6", alpha6, beta6, six},
		{"version 2", alpha, beta, version2},
	}
}

// FRR as master: it is elected, and crashes.
func TestInteroperabilityFRRAsMaster(t *testing.T) {
	needFRR(t)
	t.Parallel()
	for _, m := range frrModes() {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel() // they wait for timers
			s := newSegment(t)
			a := s.addHost("a", m.alpha)
			b := s.addHost("b", m.beta)
			f := a.startFRR(m.cfg, 200)
			d := b.startDirector(m.withPriority(100))
			testenv.Await(t, "FRR to be master", func() bool {
				got := d.status()
				heardLately := got.Heard != nil && got.Heard.Age < 2*m.cfg.Interval
				return got.State == vrrp.Backup && heardLately && got.Received > 4
			})
			got := d.status()
			m.wantHeard(t, got.Heard, 200)
			wantNoTrouble(t, got)
			if m.alpha.Is4() && got.Master != m.alpha {
				t.Errorf("master = %v, want %v", got.Master, m.alpha)
			}
			f.vrrpd.Kill() // so it sends no last advert
			d.await(vrrp.Master, vrrp.ReasonMasterDown)
		})
	}
}

// haldir as master: FRR is a silent backup, takes over when haldir hands over, and
// yields when it comes back.
func TestInteroperabilityFRRAsBackup(t *testing.T) {
	needFRR(t)
	t.Parallel()
	for _, m := range frrModes() {
		t.Run(m.name, func(t *testing.T) {
			t.Parallel() // they wait for timers
			s := newSegment(t)
			a := s.addHost("a", m.alpha)
			b := s.addHost("b", m.beta)
			d := a.startDirector(m.withPriority(200))
			d.await(vrrp.Master, vrrp.ReasonMasterDown)
			b.startFRR(m.cfg, 100)
			wantSilentBackup := func() {
				t.Helper()
				first := d.status().Sent
				testenv.Await(t, "the next advert", func() bool {
					return d.status().Sent > first
				})
				before := d.status()
				testenv.Await(t, "six adverts", func() bool { return d.status().Sent > before.Sent+5 })
				got := d.status()
				heardNothing := got.Received == before.Received && len(got.Dropped) == 0
				if got.State != vrrp.Master || !heardNothing {
					t.Errorf("status = %+v, want a master that heard nothing of a backup", got)
				}
			}
			wantSilentBackup()
			d.shutdown()
			d.await(vrrp.Init, vrrp.ReasonSuccessor)
			d.stop()

			d = a.startDirector(m.withPriority(200))
			d.await(vrrp.Backup, vrrp.ReasonStart)
			d.await(vrrp.Master, preemptReasons...)
			wantSilentBackup()
		})
	}
}
