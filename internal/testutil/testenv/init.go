package testenv

import (
	"embed"
	"io/fs"
	"regexp"
	"strings"
	"testing"
)

// initConfigs has what haldir init writes for the guides' commands, for tests that can't run it. Each file's first line
// is a comment with the command. A test in package setup keeps the files current.
//
//go:embed initconfigs
var initConfigs embed.FS

// InitCommand returns the haldir init command in a block, or "" if it has none.
func (b Block) InitCommand() string {
	m := regexp.MustCompile(`(?m)^(?:\w+# )?(haldir init .*)`).FindStringSubmatch(b.Text)
	if m == nil || !b.IsCommands() {
		return ""
	}
	return m[1]
}

// InitConfig returns the config that one of the guides' haldir init commands writes.
func InitConfig(tb testing.TB, command string) string {
	tb.Helper()
	names, err := fs.Glob(initConfigs, "initconfigs/*.toml")
	Must(tb, err)
	for _, name := range names {
		text, err := initConfigs.ReadFile(name)
		Must(tb, err)
		if config, found := strings.CutPrefix(string(text), "# "+command+"\n"); found {
			return config
		}
	}
	tb.Fatalf("no file in internal/testutil/testenv/initconfigs starts with %q", "# "+command)
	return ""
}

// GuideConfig returns the config that a reader starts a pair with: what the guide's haldir init command writes, plus the
// additions in the same section. The variant selects blocks as in Block.IsFor.
func GuideConfig(tb testing.TB, page, variant string) (config string) {
	tb.Helper()
	section := ""
	for _, b := range Blocks(tb, page) {
		heading, settings, _ := strings.Cut(b.Text, "\n")
		switch {
		case !b.IsFor(variant):
		case b.InitCommand() != "":
			config, section = InitConfig(tb, b.InitCommand()), b.Section
		case config == "" || b.Section != section:
		case strings.HasPrefix(heading, "# at the end of "):
			config += "\n" + settings
		case strings.HasPrefix(heading, "# in [[vrrp]] of "):
			config = strings.Replace(config, "[[vrrp]]\n", "[[vrrp]]\n"+settings, 1)
		default:
			tb.Fatalf("%s:%d: this block doesn't add to the config", page, b.Line)
		}
	}
	if config == "" {
		tb.Fatalf("%s doesn't run haldir init for the variant %q", page, variant)
	}
	return config
}

// WithoutProxy replaces a config's proxy setting with what haldir init wrote for HAProxy on port 80 in 0.13.0. If the
// config has its own trackers, it keeps those instead.
func WithoutProxy(config string) string {
	settings := `interval  = "100ms"
linger    = "30s"
max_pause = "2s"
preempt   = false
keep_if_all_down = true
`
	if !strings.Contains(config, "\ntrack ") {
		settings += `track = [
  { process = "haproxy" },
  { name = "haproxy", check = { port = 80 }, every = "300ms" },
  { name = "haproxy-http", every = "1s", check = { type = "http", port = 80, method = "PRI", host = ".", ` +
			`expect = { status = ["100-599"] } } },
]
`
	}
	return regexp.MustCompile(`(?m)^proxy *=.*\n`).ReplaceAllLiteralString(config, settings)
}
