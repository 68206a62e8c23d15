package examples

import (
	"fmt"
	"os"
	"strconv"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
)

// site has the machines on which a reader follows a page.
type site struct {
	*testsite.Site
	hosts       map[string]host
	variant     string     // of a page that has several, such as "DR"
	printed     string     // by a guide's haldir init, until the reader has followed it
	realServers []string   // the names of those that join with haldir init's token
	token       string     // from a guide's last haldir token
	beforeCheck func(host) // if it's set, it runs before a printed haldir check --director
	ownFirewall bool       // the reader skips the printed firewall rules
}

// host is a machine of a site.
type host struct {
	*testsite.Host // nil for a guest
	shell          shell
	reboot         func() // returns when the machine runs again; nil if it cannot reboot
	site           *site
	name           string
}

// shell is how a reader works on a machine.
type shell interface {
	Try(script string) (string, error)
	Write(name, text string, mode os.FileMode)
}

func newSite(t *testing.T) *site {
	testenv.Long(t)
	s := &site{Site: testsite.New(t), hosts: make(map[string]host)}
	s.Patience *= 2 // several steps of a whole pair, also in the guest
	return s
}

// host adds a machine that the page may name.
func (s *site) host(name string) host {
	machine := s.Host(name)
	s.hosts[name] = host{Host: machine, shell: machine, site: s, name: name}
	return s.hosts[name]
}

func (h host) plug(ifname, lan, address string) host {
	h.Plug(ifname, lan, address)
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
	h.Write(testsite.ConfigPath, testenv.Page(h.site, "etc/examples/"+example), 0o644)
	h.Start("haldir run")
}

// awaitVIP waits until the host is master. Without preemption, that's what makes it the first one.
func (h host) awaitVIP() {
	h.site.Helper()
	h.await("ip -o address show | grep -E ' (192.0.2.100|2001:db8::100)/'", "")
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
	h.site.Await(fmt.Sprintf("%s# %s: %s", h.name, script, want), func() (string, bool) {
		out, err := h.shell.Try(script)
		return fmt.Sprintf("%s\n(error: %v)", out, err), good(out, err)
	})
}
