package setup

import (
	"regexp"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestConfigsAreThoseOfTheManual(t *testing.T) {
	// The README shows the config word for word, as it's written on a host that runs HAProxy.
	arguments := strings.TrimPrefix(testenv.Commands(t, "README.md", "haldir init"), "haldir init ")
	quickStart := choose(t, arguments, testHost(haproxy)).Config()
	if !strings.Contains(testenv.Page(t, "README.md"), "```toml\n"+quickStart+"```\n") {
		t.Errorf("the README doesn't show the config that haldir init writes:\n%s", quickStart)
	}
}

// The acceptance table and other tests read the guides' configs from files, so those must match haldir init.
func TestStoredConfigsAreCurrent(t *testing.T) {
	var commands []string
	for _, page := range []string{"README.md", "docs/production.md"} {
		for _, b := range testenv.Blocks(t, page) {
			if command := b.InitCommand(); command != "" {
				commands = append(commands, command)
			}
		}
	}
	if len(commands) != 6 {
		t.Fatalf("found %q, want the quick start, the README's two LVS pairs and three production pairs", commands)
	}
	for _, command := range commands[1:] { // the README shows the first one's config
		written := choose(t, strings.TrimPrefix(command, "haldir init "), testHost(haproxy, "haproxy 0.0.0.0:443")).Config()
		if testenv.InitConfig(t, command) != written {
			t.Errorf("update the file in internal/testutil/testenv/initconfigs:\n# %s\n%s", command, written)
		}
	}
}

func TestProductionConfigsAreValid(t *testing.T) {
	for _, variant := range []string{"Proxies", "DR", "NAT"} {
		cfg := loadText(t, testenv.GuideConfig(t, "docs/production.md", variant), "web1")
		if !cfg.UsesHMAC() || !cfg.API.Listen.IsValid() {
			t.Errorf("the config for %s lacks signed adverts or metrics", variant)
		}
	}
}

// The playbook installs the example, so it must match the guide. It doesn't know the proxy, so it names no process and
// its tracker has no name.
func TestProductionExampleMatchesTheGuide(t *testing.T) {
	guide := strings.NewReplacer(`process = "haproxy", `, "", `name = "haproxy-http", `, "").
		Replace(testenv.GuideConfig(t, "docs/production.md", "Proxies"))
	example := testenv.Page(t, "etc/examples/production-pair.toml")
	if changes := load.Changes(loadText(t, guide, "web1"), loadText(t, example, "web1")); len(changes) > 0 {
		t.Errorf("production-pair.toml differs from docs/production.md: %q", changes)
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
