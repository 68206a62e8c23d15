package load

import (
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

const keepTemplates = "expire_quiescent_template = false"

// shopWith loads a service with further settings, separated by "; ", and an [ipvs] table below it.
func shopWith(t *testing.T, settings, ipvs string) *config.Config {
	t.Helper()
	const shop = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
[[service]]
name = "shop"
listen = ["192.0.2.100:80"]
check = { type = "ping" }
real = [{ address = "192.0.2.11" }, { address = "192.0.2.12", weight = 0 }]
`
	return loadText(t, shop+strings.ReplaceAll(settings+"; [ipvs]; "+ipvs, "; ", "\n"), testHost())
}

func TestOnlyTheSettingKeepsClientsAtWeightZero(t *testing.T) {
	const persistent = `persistence = "8h"`
	for _, timeouts := range []string{"", `; timeouts = { tcp = "1h" }`} {
		unset := shopWith(t, persistent, timeouts)
		on := shopWith(t, persistent, "expire_quiescent_template = true"+timeouts)
		off := shopWith(t, persistent, keepTemplates+timeouts)
		for c, want := range map[*config.Config]bool{unset: false, on: false, off: true} {
			if got := c.KeepsClientsAtWeightZero(&c.Services[0]); got != want {
				t.Errorf("keeps clients: %t, want %t, with\n%s", got, want, c.Texts[0].Text)
			}
		}
		if on.Digest() != unset.Digest() || off.Digest() == unset.Digest() {
			t.Errorf("digests: %s unset, %s with true, %s with false", unset.Digest(), on.Digest(), off.Digest())
		}
		want := []string{"ipvs: expire_quiescent_template: true -> false"}
		if got := Changes(unset, off); !slices.Equal(got, want) {
			t.Errorf("changes %q, want %q", got, want)
		}
	}
}

func TestPersistentClientsOnAFailedServerAreWarnedOf(t *testing.T) {
	const (
		sticky  = `persistence = "8h"; `
		warning = "persistent clients stay on a failed server "
	)
	tests := []struct{ settings, ipvs, howLong string }{
		{sticky + `on_failure = "drain"; drain = "1m"`, keepTemplates, "for up to 1m"},
		{sticky + `on_failure = "quiesce"`, keepTemplates, "for as long as they keep trying"},
		{sticky + `on_failure = "quiesce"; protocol = "udp"`, keepTemplates, "for as long as they keep trying"},
		{sticky + `on_failure = "drain"; protocol = "udp"`, keepTemplates, ""},
		{sticky + `on_failure = "drain"; drain = "0s"`, keepTemplates, ""},
		{sticky, keepTemplates, ""},
		{sticky + `on_failure = "quiesce"`, "", ""},
		{`on_failure = "quiesce"`, keepTemplates, ""},
	}
	for _, test := range tests {
		got := shopWith(t, test.settings, test.ipvs).Warnings.Error()
		if strings.Contains(got, warning+test.howLong) != (test.howLong != "") {
			t.Errorf("%+v: the warnings are %q", test, got)
		}
	}
}
