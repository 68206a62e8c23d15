package setup

import (
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// productionOnly matches what the production guide adds: signed adverts, metrics and a second service for HTTP/3.
var productionOnly = regexp.MustCompile(`(?m)^hmac .*\n|^\[api\].*\n(.+\n)*|^\[\[service\]\].*\n.*"http3".*\n(.+\n)*`)

func TestConfigsAreThoseOfTheManual(t *testing.T) {
	// The README shows the config word for word, as it's written on a host that runs HAProxy.
	arguments := strings.TrimPrefix(testenv.Commands(t, "README.md", "haldir init"), "haldir init ")
	quickStart := choose(t, arguments, testHost(haproxy)).Config()
	if !strings.Contains(testenv.Page(t, "README.md"), "```toml\n"+quickStart+"```\n") {
		t.Errorf("the README doesn't show the config that haldir init writes:\n%s", quickStart)
	}

	const web = "192.0.2.100 web2 --port 80 --port 443 --http /health "
	tests := []struct{ page, containing, line string }{
		{"docs/production-lvs.md", `forward = "dr"`, web + "--real 192.0.2.11 --real 192.0.2.12"},
		{"docs/production-lvs.md", `forward = "nat"`,
			web + "--real 10.1.0.11 --real 10.1.0.12 --forward nat --gateway 10.1.0.1"},
	}
	for _, tt := range tests {
		printed := ""
		for _, b := range testenv.Blocks(t, tt.page) {
			if printed == "" && b.Language == "toml" && strings.Contains(b.Text, tt.containing) {
				printed = productionOnly.ReplaceAllString(b.Text, "")
			}
		}
		written := choose(t, tt.line, testHost()).Config()
		if changes := load.Changes(loadText(t, printed, "web1"), loadText(t, written, "web1")); len(changes) > 0 {
			t.Errorf("haldir init %s differs from %s: %q", tt.line, tt.page, changes)
		}
	}
}

func TestEverySettingHasAComment(t *testing.T) {
	setting := regexp.MustCompile(`^\w+ *=`)
	for _, line := range []string{"192.0.2.100 web2", lvs + "10.1.0.11 --forward nat --gateway 10.1.0.1"} {
		for text := range strings.Lines(choose(t, line, testHost(haproxy)).Config()) {
			if setting.MatchString(text) && !strings.Contains(text, "  # ") {
				t.Errorf("no comment: %s", text)
			}
		}
	}
}
