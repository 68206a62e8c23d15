package load

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

// poolConfig loads a service with some settings, separated by semicolons. It adds listen and real unless they're given.
func poolConfig(t *testing.T, settings string) *config.Config {
	t.Helper()
	text := minimal + "[[service]]\nname = 'shop'\n"
	if !strings.Contains(settings, "listen =") {
		text += "listen = ['192.0.2.100:5000']\n"
	}
	if !strings.Contains(settings, "real =") {
		text += "real = [{ address = '192.0.2.11' }, { address = '192.0.2.12', weight = 2 }]\n"
	}
	return loadText(t, text+strings.ReplaceAll(settings, "; ", "\n"), testHost())
}

const (
	webCheck  = "check = { type = 'http' }; "
	roleCheck = "check = { type = 'http', port = 9200 }; "
	standby   = "sorry = '192.0.2.19'; "
)

func TestOnlyWebServicesDrainAndPanicByDefault(t *testing.T) {
	const translated = "forward = 'nat'; real = [{ address = '192.0.2.11:9200' }]; "
	tests := map[string]struct {
		settings string
		drain    time.Duration // of a failed server; zero if it's cut
		panic    uint8
	}{
		"HTTP on the port of the service": {webCheck, time.Minute, 1},
		"HTTPS":                           {"check = { type = 'https' }", time.Minute, 1},
		"HTTP on one of its ports":        {roleCheck + "listen = ['192.0.2.100:443', '192.0.2.100:9200']", time.Minute, 1},
		"HTTP on a translated port":       {roleCheck + translated, time.Minute, 1},
		"HTTP in a range":                 {roleCheck + "fwmark = 7; listen = ['192.0.2.100:9000-9999']", time.Minute, 1},
		"a TCP check as well":             {"check = [{ type = 'http' }, { type = 'tcp' }]", time.Minute, 1},

		"no check":                    {settings: ""},
		"a TCP check on port 80":      {settings: "check = { type = 'tcp' }; listen = ['192.0.2.100:80']"},
		"a database's role":           {settings: roleCheck},
		"a role behind all ports":     {settings: roleCheck + "fwmark = 7; listen = ['192.0.2.100:1-65535']"},
		"the port before translation": {settings: "check = { type = 'http', port = 5000 }; " + translated},
		"UDP":                         {settings: webCheck + "protocol = 'udp'"},
		"another host's health page": {
			settings: webCheck + "real = [{ address = '192.0.2.11', check = { address = '192.0.2.50' } }]",
		},
		"a server without HTTP": {
			settings: webCheck + "real = [{ address = '192.0.2.11' }, { address = '192.0.2.12', check = { type = 'tcp' } }]",
		},

		"an operator's switch": {"check = [{ type = 'http' }, { type = 'exec', command = ['/bin/true'] }]", time.Minute, 0},
		"a sorry server":       {webCheck + standby, time.Minute, 0},
		"the scheduler dh":     {webCheck + "scheduler = 'dh'", 0, 1},
		"clients that stay":    {webCheck + "persistence = '1h'; [ipvs]; expire_quiescent_template = false", 0, 1},

		"a long drain time":   {webCheck + "drain = '1h'", time.Minute, 1},
		"a short drain time":  {webCheck + "drain = '5s'", 5 * time.Second, 1},
		"no drain time":       {webCheck + "drain = '0s'", 0, 1},
		"an explicit drain":   {webCheck + "on_failure = 'drain'", 5 * time.Minute, 1},
		"an explicit panic":   {webCheck + "panic = '50%'", time.Minute, 50},
		"the former defaults": {webCheck + "on_failure = 'remove'; panic = '0%'", 0, 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			pool := poolConfig(t, test.settings).Services[0].Pool
			var drain time.Duration
			if pool.OnFailure == config.DrainOnFailure {
				drain = pool.FailureDrain()
			}
			if drain != test.drain || pool.Panic != test.panic {
				t.Errorf("drains for %v and panics at %d%%, want %v and %d%%", drain, pool.Panic, test.drain, test.panic)
			}
		})
	}
}

func TestAnycastWebServiceDoesNotPanicByDefault(t *testing.T) {
	const text = `[[anycast]]
name = "site"
addresses = ["198.51.100.53"]
[[service]]
name = "web"
listen = ["198.51.100.53:80"]
check = { type = "http" }
real = [{ address = "192.0.2.11" }]
`
	pool := loadText(t, text, testHost()).Services[0].Pool
	if pool.Panic != 0 || pool.OnFailure != config.DrainOnFailure {
		t.Errorf("the pool is %+v, want a drain and no panic", pool)
	}
}

func TestSorryServerOnlyDrainsForTheWebOrOnRequest(t *testing.T) {
	for settings, want := range map[string]bool{
		"check = { type = 'tcp' }": true,
		roleCheck:                  true,
		roleCheck + "drain = '5m'": false,
		webCheck:                   false,
	} {
		pool := poolConfig(t, standby+settings).Services[0].Pool
		if pool.Derived.CutsSorry != want || pool.Drain != 5*time.Minute {
			t.Errorf("%s: the pool is %+v, want CutsSorry to be %v", settings, pool, want)
		}
	}
}

// Every release computes the digest with fixed defaults, so it's the same whether or not a config spells them out.
func TestSettingADerivedDefaultIsAChange(t *testing.T) {
	tests := []struct {
		service, setting, change string
		sameDigest               bool
	}{
		{webCheck, "on_failure = 'remove'", "on_failure: drain (default) -> remove", true},
		{webCheck, "on_failure = 'drain'", "on_failure: drain (default) -> drain", false},
		{webCheck, "panic = '0%'", "panic: 1% (default) -> 0%", true},
		{webCheck, "panic = '1%'", "panic: 1% (default) -> 1%", false},
		{roleCheck + standby, "drain = '5m'", "drain: 5m (not for the sorry server) -> 5m", true},
	}
	for _, test := range tests {
		unset := poolConfig(t, test.service)
		set := poolConfig(t, test.service+test.setting)
		if same := set.DigestAfter(unset) == unset.Digest(); same != test.sameDigest {
			t.Errorf("%s: same digest: %v", test.setting, same)
		}
		if got := Changes(unset, set); !slices.Equal(got, []string{`service "shop": ` + test.change}) {
			t.Errorf("%s: a reload reports %q", test.setting, got)
		}
		if got := Changes(set, unset); len(got) != 1 {
			t.Errorf("without %s, a reload reports %q", test.setting, got)
		}
	}
}

func TestDefaultPanicDoesNotHideIgnoredWeights(t *testing.T) {
	if warnings := poolConfig(t, webCheck+"scheduler = 'rr'").Warnings; len(warnings) != 1 {
		t.Errorf("the warnings are %v, want one about the weights", warnings)
	}
}
