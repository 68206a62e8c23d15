package load

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

// typedHost returns lvs1 with eth0 and eth1, independent of the programs and users of this machine.
func typedHost() Options {
	eth0 := net.Interface{Index: 2, Name: "eth0", MTU: 1500, Flags: net.FlagUp | net.FlagMulticast}
	return Options{
		Addresses: func() ([]HostAddress, error) {
			return []HostAddress{{eth0, netip.MustParsePrefix("192.0.2.1/24")}}, nil
		},
		Interfaces: func() ([]string, error) { return []string{"lo", "eth0", "eth1"}, nil },
		Hostname:   func() (string, error) { return "lvs1", nil },
		Program: func(command []string, _ string) error {
			if strings.HasPrefix(command[0], "/bin/") {
				return nil
			}
			return fmt.Errorf("%s: no such file or directory", command[0])
		},
		Runnable: func(_, user string) error {
			if user == "nobody" {
				return nil
			}
			return fmt.Errorf("unknown user %s", user)
		},
	}
}

// TestTyped loads files with typical mistakes, and looks for the part of the message that helps.
func TestTyped(t *testing.T) {
	tests := map[string]string{
		"track-unit":  `did you mean process = "haproxy"?`,
		"track-title": `did you mean process = "nginx"?`,
		"track-name":  `did you mean { process = "haproxy" }?`,
		"track-link":  `did you mean { interface = "eth1" }?`,
		"track-port":  "did you mean { check = { port = 80 }, weight = -60 }?",
		"track-type":  `belong inside check (allowed: check = { type = "http", port = 80 })`,
		"track-token": `belong inside check (allowed: check = { type = "http", port = 80, ` +
			`path = "/health" })`,
		"track-unit-key":             `did you mean { process = "nginx" }?`,
		"track-service":              `process = "haproxy" for a program on this host`,
		"track-url":                  `did you mean type = "http", port = 8080, path = "/health"?`,
		"check-beside-address":       "did you mean track = [{ check = { port = 80 } }]?",
		"check-below-vrrp":           `[[vrrp.track]], then check = { type = "http", port = 80 }`,
		"node-roles":                 "not a role",
		"node-elsewhere":             "this host is lvs1, which isn't listed in priority",
		"node-bare-address":          "expected the names of the nodes, not their addresses",
		"priority-in-each-file":      "a single number gives every node the same priority",
		"address-from-ip":            `did you mean "192.0.2.100/24"?`,
		"netmask":                    `did you mean "192.0.2.100/25"?`,
		"ip":                         `did you mean addresses = ["192.0.2.100/24"]?`,
		"web-page":                   "toml:2:8: name = &quot;edge&quot;: a string needs quotes",
		"keepalived":                 "toml:2:1: this is a config for keepalived",
		"slash-comment":              `a comment begins with #; did you mean ["192.0.2.100/24"]?`,
		"line-numbers":               "toml:1:2: the equals sign is missing",
		"interface-colon":            `did you mean "eth0"?`,
		"interface-of-ip":            `did you mean "eth0"?`,
		"notify-systemctl":           `"/usr/bin/systemctl", with user = "root"`,
		"notify-systemctl-nobody":    "this runs as nobody",
		"addresses-in-one-string":    `did you mean ["192.0.2.100/24", "192.0.2.101/24"]?`,
		"interval-without-quotes":    `interval = 100ms: a string needs quotes (allowed: "text"; did you mean "100ms"?)`,
		"node-upper-case":            `this node is "lvs1", which isn't listed in priority (did you mean lvs1?)`,
		"node-with-dots":             `did you mean { lvs1 = 150, lvs2 = 100 }?`,
		"node-by-long-name":          `this node is "lvs1", which isn't listed in priority (did you mean lvs1?)`,
		"node-by-address":            "expected a node name, not an address",
		"real-port-alone":            `address = "192.0.2.11:80"`,
		"real-port-alone-nat":        `address = "192.0.2.11:8080"`,
		"listen-without-brackets":    `did you mean "[2001:db8::100]:80"?`,
		"real-without-brackets":      `"[2001:db8::11]:8080" for an address with a port`,
		"real-with-brackets":         `did you mean "2001:db8::11"?`,
		"virtual-router-id":          "did you mean router_id?",
		"advert-int":                 `did you mean interval = "1s"?`,
		"virtual-ipaddress":          "did you mean addresses?",
		"nopreempt":                  "did you mean preempt = false?",
		"delay-loop":                 "in haldir it is every in [service.check]",
		"lb-algo":                    "did you mean scheduler?",
		"lb-kind":                    `did you mean forward?`,
		"lvs-method":                 `did you mean forward?`,
		"persistence-timeout":        `did you mean persistence = "50s"?`,
		"sorry-server":               "did you mean sorry?",
		"real-server":                "did you mean [[service.real]]?",
		"vrrp-instance":              "did you mean [[vrrp]]?",
		"virtual-server":             "did you mean [[service]]?",
		"real-before-service":        "below the [[service]] that it belongs to",
		"check-at-the-top":           "did you mean [service.check]?",
		"typographic-quotes":         `typographic quotes (allowed: straight quotes: "…"; did you mean "edge"?)`,
		"typographic-quotes-in-list": `did you mean ["192.0.2.100/24"]?`,
		"unclosed-quote":             `the closing quote is missing (allowed: the same quote at both ends; did you mean "auth-web"?)`,
		"truth-yes":                  "did you mean true?",
		"script-string":              "this string is split at its spaces (allowed: a list",
		"notify-string":              "this string is split at its spaces (allowed: a list",
		"exec-string":                `["/usr/lib/x", "--full"]`,
		"exec-shell":                 `["/bin/sh", "-c", "…"]`,
		"exec-variable":              "the program gets $HALDIR_ADDRESS",
		"exec-user":                  "unknown user nosuchuser",
		"notify-url":                 `expected a program, not a URL (allowed: { url = "https://..." })`,
		"notify-user":                "unknown user keepalived_script",
		"virtual-is-own-address":     "192.0.2.1 is the only address of this host on eth0",
		"send-single-quotes":         "TOML does not replace escapes in single quotes",
		"dns-name-url":               `did you mean "www.example.org"?`,
		"vrrp-twice-single":          "[[vrrp]] before each of them, including the first",
		"path-without-quotes":        `a string needs quotes (allowed: "text")`,
		"node-in-two-cases":          "another priority has lvs2",
		"check-status":               "in haldir it is expect = { status = [200] }",
		"service-port":               `in haldir it is part of listen: "192.0.2.100:80"`,
		"scheduler-of-haproxy":       `did you mean "wlc"?`,
		"vip-without-length":         `did you mean addresses = ["192.0.2.100/32"]?`,
		"script-curl":                `or without a program: check = { type = "http", port = 6443, path = "/…" }`,
		"markdown":                   "toml:1:1: neither a setting nor a comment",
		"addresses-none":             "this virtual router has no effect: it has no addresses and no hooks",
		"keys-on-one-line":           "several settings on one line (allowed: each setting on its own line)",
		"yaml":                       "toml:1:5: neither a setting nor a comment",
		"json":                       "toml:1:1: neither a setting nor a comment",
		"weight-percent":             "expected a whole number (allowed: only digits; did you mean 100?)",
		"name-with-space":            `did you mean "haproxy-vip"?`,
		"expect-number":              "expected a table, not a number (allowed: { status = [200] })",
		"protocol-list":              "a service has one protocol (allowed: a [[service]] for each)",
		"node-misspelt":              `this node is "lvs1", which isn't listed in priority (did you mean lvs1?)`,
		"node-alone":                 "this lists only lvs1",
		"interface-without-address":  "this host has no IPv4 address on this interface to send adverts from",
		"prefix-over-ipv4":           `persistence_mask = "/24"`,
		"track-interface":            `did you mean "eth1"?`,
		"track-process-arguments":    `did you mean process = "named", arguments = "-u bind"?`,
		"track-killall":              `did you mean process = "haproxy"?`,
		"file-check-ip":              "{ip} is not a placeholder (allowed: {address}, {port})",
		"label-without-interface":    `did you mean "192.0.2.100/24 label eth0:web"?`,
		"check-interval":             "did you mean every?",
		"no-comma":                   "a comma is missing between two elements",
		"no-comma-between-lines":     "toml:9:3: a comma is missing between two elements",
		"no-comma-in-table":          "toml:5:25: priority: a comma is missing between two elements",
		"no-break-space":             "toml:2:5: there is a no-break space here",
		"two-equals":                 "there are two equals signs between the setting and its value",
		"dash-for-comment":           "unexpected text after the value",
		"real-single-header":         "did you mean [[service.real]]?",
		"real-single-headers":        "[[service.real]] before each of them, including the first",
		"interface-label":            `did you mean "eth0"?`,
		"interface-by-node":          "if the nodes have different ones, a template",
		"node-table":                 "there are no per-node tables",
		"node-table-in-router":       "there are no per-node tables",
		"keys-below-priority": "priority.router_id: this [[vrrp]] setting ended up in the priority table " +
			"(allowed: the setting above [vrrp.priority]",
		"interval-seconds":            `did you mean "1s"?`,
		"interval-comma":              `did you mean "0.1s"?`,
		"space-at-end":                `did you mean "192.0.2.11"?`,
		"quote-of-another-kind":       `did you mean "edge"?`,
		"space-before-length":         `did you mean "192.0.2.100/24"?`,
		"mask-for-length":             `did you mean "192.0.2.100/24"?`,
		"services":                    "did you mean service?",
		"end-missing":                 "neither a setting nor a comment",
		"http-method-lower":           "",
		"http-path-space":             "",
		"zero-width-space-in-address": "there is a zero-width character in it, which is invisible",
	}
	for name, want := range tests {
		t.Run(name, func(t *testing.T) {
			said := complaints(Files("testdata/typed/"+name+".toml", typedHost()))
			if !matchesMessage(said.Error(), want) {
				t.Errorf("got\n%v\nwant %s", said, want)
			}
		})
	}
	files, err := filepath.Glob("testdata/typed/*.toml")
	if err != nil || len(files) < 50 {
		t.Errorf("found %d files, error %v", len(files), err)
	}
}

// Only the header [[service]] is misspelt. The tables below it must cause no further errors.
func TestMisspeltTableCausesOneError(t *testing.T) {
	said := complaints(Files("testdata/typed/services.toml", typedHost()))
	if len(said) != 1 {
		t.Errorf("got\n%v\nwant one message", said)
	}
}

// complaints takes the results of Files, and returns the errors, or else the faults and warnings.
func complaints(c *config.Config, err error) config.Diagnostics {
	if err == nil {
		return slices.Concat(c.Faults, c.Warnings)
	}
	found, _ := errors.AsType[config.Diagnostics](err)
	return found
}

// TestSuggestionsAreAccepted applies each suggestion. The same key must then have no errors.
func TestSuggestionsAreAccepted(t *testing.T) {
	files, err := filepath.Glob("testdata/typed/*.toml")
	if err != nil {
		t.Fatal(err)
	}
	for _, file := range files {
		text, err := os.ReadFile(file)
		if err != nil {
			t.Fatal(err)
		}
		found := complaints(Files(file, typedHost()))
		for _, d := range found {
			if d.Suggestion == "" {
				continue
			}
			corrected := applySuggestion(string(text), d)
			remaining := complaints(tryLoadText(t, corrected, typedHost()))
			for _, again := range remaining {
				if again.Line == d.Line && again.Suggestion != "" {
					t.Errorf("%s: following\n%v\nleads to\n%v", file, d, again)
				}
			}
		}
	}
}

// applySuggestion applies the suggestion of an error to a text.
func applySuggestion(text string, d config.Diagnostic) string {
	lines := strings.Split(text, "\n")
	line := lines[d.Line-1]
	runes := []rune(line) // columns count characters
	before := string(runes[:d.Column-1])
	rest := line[len(before):]
	old := d.Value // the text that the suggestion replaces
	if old == "" || strings.HasPrefix(d.Suggestion, "process = ") {
		key, _, hasValue := strings.Cut(rest, "=")
		atKey := hasValue && key != ""
		suggestsValue := strings.Contains(d.Suggestion, " = ")
		switch {
		case atKey && !suggestsValue:
			old = strings.TrimSpace(key)
		case strings.HasPrefix(rest, "script"), strings.HasPrefix(rest, "process"), strings.HasPrefix(rest, "url"):
			tableEnd := strings.IndexByte(rest, '}')
			old = rest[:tableEnd]
		case strings.HasPrefix(line, "track = ["):
			old = strings.TrimSuffix(rest, "]")
		default:
			old = rest
		}
	}
	lines[d.Line-1] = before + strings.Replace(rest, old, d.Suggestion, 1)
	mayRenameTable := strings.HasPrefix(d.Suggestion, "[") && strings.HasPrefix(old, "[")
	if mayRenameTable {
		// The headers of its subtables contain the name too.
		was := strings.Trim(old, "[]")
		now := strings.Trim(d.Suggestion, "[]")
		for i := range lines {
			afterBrackets := strings.TrimLeft(lines[i], "[")
			if strings.HasPrefix(afterBrackets, was) {
				lines[i] = strings.Replace(lines[i], was, now, 1)
			}
		}
	}
	return strings.Join(lines, "\n")
}

// TestManyMistakesAreCounted repeats one mistake in many services.
func TestManyMistakesAreCounted(t *testing.T) {
	var text strings.Builder
	text.WriteString(minimal)
	const misspelt = `[[service]]
name = "s%d"
listen = ["192.0.2.100:%d"]
wieght = 1
real = [{ address = "192.0.2.11" }]
`
	for i := range 1000 {
		fmt.Fprintf(&text, misspelt, i, i+1)
	}
	_, err := tryLoadText(t, text.String(), testHost())
	said := strings.Split(fmt.Sprint(err), "\n")
	if len(said) != config.MostShown+1 || !slices.Contains(said, "… and 900 more") {
		t.Errorf("%d lines, the last is %q", len(said), said[len(said)-1])
	}
}
