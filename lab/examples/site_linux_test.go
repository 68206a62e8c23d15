package examples

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/vishvananda/netlink"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// site is some machines at switches.
type site struct {
	*testing.T
	switches *testenv.Machine
	haldir   string // the path of the program
}

// host is a machine of a site.
type host struct {
	*testenv.Machine
	site *site
	name string
}

// newSite returns a site without machines. It builds haldir, unless HALDIR_BINARY names it.
func newSite(t *testing.T) *site {
	testenv.Long(t)
	s := &site{t, testenv.NewMachine(t, testenv.NewNetns(t)), os.Getenv("HALDIR_BINARY")}
	if s.haldir == "" {
		s.haldir = filepath.Join(t.TempDir(), "haldir")
		if out, err := exec.Command("go", "build", "-o", s.haldir, testenv.Path(t, "cmd/haldir")).CombinedOutput(); err != nil {
			t.Fatalf("building haldir: %v\n%s", err, out)
		}
	}
	return s
}

// host adds a machine with its own /etc, an empty /var/lib, and haldir.
func (s *site) host(name string) host {
	h := host{testenv.NewMachine(s, testenv.NewNetns(s), "/etc"), s, name}
	h.run("hostname " + name + "; echo 127.0.1.1 " + name + " >>/etc/hosts; rm -rf /etc/haldir; mkdir /etc/haldir\n" +
		"for folder in /var/lib /var/log /usr/local/sbin; do mount -t tmpfs -o mode=755 empty $folder; done\n" +
		"ln -s '" + s.haldir + "' /usr/local/sbin/haldir")
	return h
}

// plug connects a new interface to a switch. The port of the switch is called HOST.INTERFACE.
func (h host) plug(ifname, lan, address string) host {
	s, port := h.site, h.name+"."+ifname
	s.switches.Do(s, func() {
		attrs := netlink.NewLinkAttrs()
		attrs.Name = port
		testenv.Must(s, netlink.LinkAdd(&netlink.Veth{LinkAttrs: attrs, PeerName: ifname, PeerNamespace: netlink.NsFd(h.Fd())}))
	})
	s.switches.Run(s, "ip link show "+lan+" || ip link add "+lan+" up type bridge; ip link set "+port+" master "+lan+" up")
	h.Do(s, func() { testenv.Must(s, testenv.SetUp(ifname, address)) })
	return h
}

func (h host) run(script string) string { h.site.Helper(); return h.Run(h.site, script) }

// direct runs haldir with a packaged example.
func (h host) direct(example string) {
	h.run("cp '" + testenv.Path(h.site, "etc/examples/"+example) + "' /etc/haldir/haldir.toml")
	h.Start(h.site, "haldir", "haldir run")
}

// await waits until a script succeeds, and its output begins with a text.
func (h host) await(script, beginning string) {
	h.site.Helper()
	ticker := time.NewTicker(200 * time.Millisecond)
	defer ticker.Stop()
	for limit := time.Now().Add(testenv.Patience); ; <-ticker.C {
		out, err := h.Try(script)
		if err == nil && strings.HasPrefix(out, beginning) {
			return
		}
		if time.Now().After(limit) {
			h.site.Fatalf("%s: %s: %v, want %q, got\n%s", h.name, script, err, beginning, out)
		}
	}
}
