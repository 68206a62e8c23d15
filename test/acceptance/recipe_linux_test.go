package acceptance

import (
	"net/netip"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/internal/track"
)

// recipe is a row as its page stands today.
type recipe struct {
	row
	text   string // of the file
	config *config.Config
	keyed  bool // the pair has a key
	slowed bool // the file has a longer interval than the page
	brief  bool // see column.brief
	hangs  bool // see column.hangs
}

func (r row) read(tb testing.TB) recipe {
	tb.Helper()
	var text string
	switch {
	case r.file != nil:
		text = r.file(tb)
	case r.page == production:
		text = testenv.GuideConfig(tb, r.page, r.variant)
	default:
		text = tomlBlock(tb, r.blocks(tb), "[[vrrp]]")
	}
	if r.dualStack && !r.layout.generated() {
		text = testenv.WithKeys(tb, text, tomlBlock(tb, r.blocks(tb), "2001:db8::"))
	}
	if !strings.Contains(text, "[api]") { // without it, there would be no metrics to judge
		text += "\n[api]\nlisten = \"127.0.0.1:9512\"\n"
	}
	printed := text
	if strings.Contains(text, "[[service]]") { // it runs in the guest, which is too slow for shorter intervals
		text = regexp.MustCompile(`interval *= "\d+ms"`).ReplaceAllString(text, `interval = "1s"`)
	}
	parsed, err := load.Texts([]config.Text{{Name: testsite.ConfigPath, Text: text}}, load.Options{Node: "client"})
	testenv.Must(tb, err)
	// haldir init makes a pair key. The tutorials do without one here, to cover such pairs.
	runsInit := func(b testenv.Block) bool { return b.InitCommand() != "" }
	keyed := slices.ContainsFunc(r.blocks(tb), runsInit)
	return recipe{row: r, text: text, config: parsed, keyed: keyed, slowed: text != printed}
}

// balances reports whether the nodes forward with IPVS.
func (r recipe) balances() bool { return len(r.config.Services) > 0 }

// proxies reports whether each node has a proxy.
func (r recipe) proxies() bool { return !r.balances() }

// inGuest reports whether the recipe needs a kernel module that only the test VM is sure to have.
func (r recipe) inGuest() bool { return r.balances() || r.layout.has(bonded) }

// udpListener returns the address of the UDP service, if the recipe has one.
func (r recipe) udpListener() (netip.AddrPort, bool) {
	for _, s := range r.config.Services {
		if s.Protocol == "udp" {
			return s.Listen[0], true
		}
	}
	return netip.AddrPort{}, false
}

func (r recipe) hasUDP() bool {
	_, found := r.udpListener()
	return found
}

func (r recipe) router() config.VRRP { return r.config.VRRP[0] }

func (r recipe) lingers() bool { return r.router().Linger > 0 }
func (r recipe) syncs() bool   { return r.config.Sync != nil }

// checks returns the checks of the real servers, or of the proxy.
func (r recipe) checks() (all []config.Check) {
	if r.balances() {
		return r.config.Services[0].Checks
	}
	for _, t := range r.router().Track {
		if t.Kind != config.TrackProcess {
			all = append(all, *t.Check)
		}
	}
	return all
}

// check returns the check that finds a hang first: the first one that sends a request, if a proxy has any.
func (r recipe) check() config.Check {
	checks := r.checks()
	if r.proxies() {
		if i := slices.IndexFunc(checks, sendsRequest); i >= 0 {
			return checks[i]
		}
	}
	return checks[0]
}

// tracksProcess reports whether the nodes notice immediately that their proxy has exited.
func (r recipe) tracksProcess() bool {
	instant := func(t config.Tracker) bool { return t.Kind == config.TrackProcess && !t.Polled }
	return slices.ContainsFunc(r.router().Track, instant)
}

// checksAnswers reports whether that check sends a request, and does not only connect.
func (r recipe) checksAnswers() bool { return sendsRequest(r.check()) }

func sendsRequest(c config.Check) bool { return c.Type != "tcp" && c.Type != track.TypePort }

// declaresProxy reports whether the config has the proxy setting.
func (r recipe) declaresProxy() bool { return r.router().Proxy != nil }

// findsHangs reports whether the nodes notice a hung server before its backlog is full.
func (r recipe) findsHangs() bool { return r.checksAnswers() || r.declaresProxy() }

// onlyScript reports whether a script is all that watches the proxy. haldir then knows neither its port, nor what a
// failure of the script means.
func (r recipe) onlyScript() bool {
	return r.proxies() && r.router().Track[0].Kind == config.TrackScript
}

func (r recipe) snat() bool { return r.balances() && r.config.Services[0].SNAT() }

// life returns how long the lasting connections stay open. Only the sync keeps them beyond a linger.
func (r recipe) life() time.Duration {
	if r.syncs() && !r.snat() && !r.brief {
		return time.Minute
	}
	return 10 * time.Second
}

// margin returns what is added to each time of the manual. The guest is some 15 times slower.
func (r recipe) margin() time.Duration {
	if r.inGuest() {
		return time.Second
	}
	return 200 * time.Millisecond
}

// needPrograms skips the test if a program of the recipe is missing.
func (r recipe) needPrograms(tb testing.TB) {
	testenv.Program(tb, "nginx", "nginx")
	if r.proxies() {
		testenv.Program(tb, "haproxy", "haproxy")
		testenv.Program(tb, "curl", "curl")
	}
	if r.firewall != nil {
		testenv.Program(tb, "firewall", r.firewall.daemon)
	}
}
