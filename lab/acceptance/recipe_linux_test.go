package acceptance

import (
	"cmp"
	"net/netip"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/testutil/testsite"
	"github.com/haldir-lb/haldir/vrrp"
)

// recipe is a row as its page stands today.
type recipe struct {
	row
	text   string // of the file
	config *config.Config
	keyed  bool // the page makes a key for the pair
}

func (r row) read(tb testing.TB) recipe {
	tb.Helper()
	var text string
	if r.file == nil {
		text = tomlBlock(tb, r.blocks(tb), "[[vrrp]]")
	} else {
		text = r.file(tb)
	}
	if !strings.Contains(text, "[api]") { // without it, there would be no metrics to judge
		text += "\n[api]\nlisten = \"127.0.0.1:9512\"\n"
	}
	if strings.Contains(text, "[[service]]") { // it runs in the guest, which is too slow for shorter intervals
		text = regexp.MustCompile(`interval *= "\d+ms"`).ReplaceAllString(text, `interval = "1s"`)
	}
	parsed, err := load.Texts([]config.Text{{Name: testsite.ConfigPath, Text: text}}, load.Options{Node: "client"})
	testenv.Must(tb, err)
	r.life = cmp.Or(r.life, 10*time.Second)
	keyed := strings.Contains(testenv.Page(tb, r.page), "haldir pair key >")
	return recipe{row: r, text: text, config: parsed, keyed: keyed}
}

// balances reports whether the nodes forward with IPVS.
func (r recipe) balances() bool { return len(r.config.Services) > 0 }

// proxies reports whether each node has a proxy.
func (r recipe) proxies() bool { return !r.balances() }

// udpListener returns the address of the UDP service, if the recipe has one.
func (r recipe) udpListener() (netip.AddrPort, bool) {
	for _, s := range r.config.Services {
		if s.Protocol == "udp" {
			return s.Listen[0], true
		}
	}
	return netip.AddrPort{}, false
}

func (r recipe) router() config.VRRP { return r.config.VRRP[0] }

// margin is added to each timer, for the work that follows it.
const margin = time.Second

// takeover returns how long the backup may take to replace a silent master.
func (r recipe) takeover() time.Duration {
	v := r.router()
	return vrrp.MasterDownInterval(v.Priorities.Lowest(), v.Interval) + margin
}

// detection returns how long the pair may take to replace a proxy or a real server that has failed.
func (r recipe) detection() time.Duration {
	if r.balances() {
		return untilDown(r.config.Services[0].Checks[0]) + margin
	}
	return untilDown(*r.router().Track[0].Check) + r.takeover()
}

// untilDown returns the longest time from the failure of a server to the verdict of its check.
func untilDown(c config.Check) time.Duration {
	repetition := max(cmp.Or(c.EveryDoubt, c.Every), c.Timeout)
	return c.Every + time.Duration(c.Fall-1)*repetition + c.Timeout
}

// needPrograms skips the test if a program of the recipe is missing.
func (r recipe) needPrograms(tb testing.TB) {
	testenv.Program(tb, "nginx", "nginx")
	if r.proxies() {
		testenv.Program(tb, "haproxy", "haproxy")
	}
	if r.firewall != nil {
		testenv.Program(tb, "firewall", r.firewall.daemon)
	}
}
