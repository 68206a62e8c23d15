package examples

import (
	"os"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// site is a set of machines that are connected by switches.
type site struct {
	*testing.T
	switches *testenv.Machine
	haldir   string // the path of the program
	hosts    map[string]host
	variant  string        // of a page that has several, such as "DR"
	patience time.Duration // for a script whose result is not good yet
}

// host is a machine of a site.
type host struct {
	*testenv.Machine // nil for a guest
	shell            shell
	reboot           func() // returns when the machine runs again; nil if it cannot reboot
	site             *site
	name             string
}

// shell is how a reader works on a machine.
type shell interface {
	Try(script string) (string, error)
	Write(tb testing.TB, name, text string, mode os.FileMode)
}

// newSite returns a site without machines. It builds haldir, unless HALDIR_BINARY names it.
func newSite(t *testing.T) *site {
	testenv.Long(t)
	return &site{
		T:        t,
		switches: testenv.NewMachine(t, testenv.NewNetns(t)),
		haldir:   testenv.Haldir(t),
		hosts:    make(map[string]host),
		patience: 2 * testenv.Patience, // several steps of a whole pair, also in the guest
	}
}

// host adds a machine with its own /etc, an empty /var/lib, and haldir.
func (s *site) host(name string) host {
	machine := testenv.NewHost(s, testenv.NewNetns(s), name, s.haldir)
	h := host{Machine: machine, shell: machine, site: s, name: name}
	s.hosts[name] = h
	return h
}

// plug connects a new interface to a switch. The port of the switch is called HOST.INTERFACE.
func (h host) plug(ifname, lan, address string) host {
	cable := testenv.Cable{Switch: lan, Port: h.name + "." + ifname, Interface: ifname, Address: address}
	h.site.switches.Plug(h.site, h.Netns, cable)
	return h
}

func (h host) run(script string) string {
	h.site.Helper()
	out, err := h.shell.Try(script)
	if err != nil {
		h.site.Fatalf("%s# %s: %v\n%s", h.name, script, err, out)
	}
	return out
}

// startExample runs haldir with a packaged example.
func (h host) startExample(example string) {
	path := testenv.Path(h.site, "etc/examples/"+example)
	h.run("cp '" + path + "' /etc/haldir/haldir.toml")
	h.Start(h.site, "haldir", "haldir run")
}

// await waits until a script succeeds, and its output begins with a text.
func (h host) await(script, beginning string) {
	h.site.Helper()
	h.repeatUntil(script, strconv.Quote(beginning), func(out string, err error) bool {
		return err == nil && strings.HasPrefix(out, beginning)
	})
}

// repeatUntil repeats a script until its result is good. want describes such a result.
func (h host) repeatUntil(script, want string, good func(out string, err error) bool) {
	h.site.Helper()
	start := time.Now()
	for {
		attemptStart := time.Now()
		out, err := h.shell.Try(script)
		if good(out, err) {
			return
		}
		if time.Since(start) > h.site.patience {
			h.site.Fatalf("%s# %s: %v, want %s, got\n%s", h.name, script, err, want, out)
		}
		// Leave the processor to the daemons half of the time.
		pause := max(200*time.Millisecond, time.Since(attemptStart))
		<-time.After(pause)
	}
}
