package load

import (
	"cmp"
	"fmt"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// This file recognizes common mistakes in trackers and suggests corrections.

// trackerLevelKeys returns the tracker keys that belong next to the key "check", not inside it.
func trackerLevelKeys() []string {
	return []string{"name", "weight", "leader", "every", "timeout", "rise", "fall"}
}

// wrapInCheck corrects a tracker whose health check keys are not inside a "check" table. It returns the same
// keys, with that table added. It returns an empty string if a key may contain a secret, or belongs neither to a check
// nor to a tracker.
func (t *table) wrapInCheck() string {
	var inside, beside []string
	for _, n := range t.node.Children {
		text := n.Key + " = " + t.valueOf(n).sourceText()
		namesTarget := slices.Contains([]string{"type", "port", "address"}, n.Key)
		isPlainPath := n.Key == "path" && plainPath().MatchString(n.Text)
		switch {
		case slices.Contains(trackerLevelKeys(), n.Key):
			beside = append(beside, text)
		case namesTarget || isPlainPath:
			inside = append(inside, text)
		default:
			return ""
		}
	}
	if len(inside) == 0 {
		return ""
	}
	check := "check = { " + commaList(inside) + " }"
	settings := append([]string{check}, beside...)
	return commaList(settings)
}

// missingSubject returns the problem of a tracker without a subject.
func (t *table) missingSubject() problem {
	if n := t.child("unit"); n != nil && n.Kind == syntax.String {
		if program := unitProgram(n.Text); isName(program) {
			return t.suggestContent("a tracker looks for a process, not for a unit", "process = "+strconv.Quote(program))
		}
	}
	if check := t.wrapInCheck(); check != "" {
		return t.suggestContent("health check settings belong inside check", check)
	}
	isCheckKey := func(key string) bool { return key == "type" || checkHeaderOf(key) != "" }
	if slices.ContainsFunc(t.keys(), isCheckKey) {
		return problem{
			message: "health check settings belong inside check",
			legal:   `check = { type = "http", port = 80, path = "/health" }`,
		}
	}
	return problem{
		message: "the tracker doesn't say what to track",
		legal:   "one of " + commaList(trackSubjects()) + `, as in { process = "haproxy" } or { check = { port = 80 } }`,
	}
}

// suggestContent returns a problem that suggests replacing the whole content of the table with the given keys.
func (t *table) suggestContent(message, keys string) problem {
	if hasHeader(t.node) {
		// A table with a header has its keys on separate lines, so there is no single text to replace.
		return problem{message: message, legal: keys}
	}
	return problem{message: message, suggestion: "{ " + keys + " }"}
}

// misplacedCheck returns the problem of a check that is not in a tracker.
func (t *table) misplacedCheck(n *syntax.Node) problem {
	prob := problem{
		message: "unknown setting: to check a service on this host, use a tracker",
		legal:   "track = [{ check = { port = 80 } }]",
	}
	if n.Kind != syntax.Table {
		return prob
	}
	check := t.valueOf(n).table().wrapInCheck()
	switch {
	case check == "": // the general example has to do
	case hasHeader(n):
		prob.legal = "[[vrrp.track]], then " + check
	default:
		prob.legal = ""
		prob.suggestion = "track = [{ " + check + " }]"
	}
	return prob
}

// webPorts maps URL schemes to their default ports.
var webPorts = map[string]string{"http": "80", "https": "443"}

// webURL parses an http or https URL. It returns nil for any other text.
func webURL(text string) *url.URL {
	u, err := url.Parse(text)
	if err != nil {
		return nil
	}
	if _, isWeb := webPorts[u.Scheme]; !isWeb || u.Hostname() == "" {
		return nil
	}
	return u
}

// checkKeysOfURL converts a server URL to the keys of a health check, or returns an empty string. A path that may
// contain a secret is replaced with a placeholder.
func checkKeysOfURL(text string) string {
	u := webURL(text)
	if u == nil {
		return ""
	}
	port := cmp.Or(u.Port(), webPorts[u.Scheme])
	keys := fmt.Sprintf("type = %q, port = %s", u.Scheme, port)
	address, err := netip.ParseAddr(u.Hostname())
	if err == nil && !address.IsLoopback() {
		keys += fmt.Sprintf(", address = %q", address)
	}
	switch {
	case u.Path == "" || u.Path == "/": // the default needs no key
	case plainPath().MatchString(u.Path) && u.RawQuery == "":
		keys += fmt.Sprintf(", path = %q", u.Path)
	default:
		keys += `, path = "/…"`
	}
	return keys
}

// unitProgram returns the program that a systemd unit is usually named after.
func unitProgram(unit string) string {
	for _, kind := range []string{".service", ".socket", ".target"} {
		unit = strings.TrimSuffix(unit, kind)
	}
	return unit
}

// wrongProcess returns the problem of a process name that is in fact the name of a systemd unit, or a title from the
// output of ps.
func wrongProcess(name string) problem {
	if program := unitProgram(name); program != name && isName(program) {
		return problem{
			message:    "this is a systemd unit, not a process name",
			legal:      "the name of a program",
			suggestion: "process = " + strconv.Quote(program),
		}
	}
	if program, _, isTitle := strings.Cut(name, ":"); isTitle && isName(program) {
		return problem{
			message:    "this is the title of a process, not the name of its program",
			legal:      "the name of a program",
			suggestion: "process = " + strconv.Quote(program),
		}
	}
	return problem{}
}

// trackedByName returns the problem of a tracker that is a string, and suggests the table that was probably meant.
func trackedByName(text string) problem {
	prob := problem{
		message: "expected a table, not a string",
		legal:   `{ process = "haproxy" } or { check = { port = 80 } }`,
	}
	name := unitProgram(text)
	switch {
	case usualInterfaceName().MatchString(text):
		prob.legal = ""
		prob.suggestion = "{ interface = " + strconv.Quote(text) + " }"
	case isName(name):
		prob.legal = ""
		prob.suggestion = "{ process = " + strconv.Quote(name) + " }"
	}
	return prob
}

// usualInterfaceName matches the usual names of interfaces.
var usualInterfaceName = lazyregexp.New(`^(eth|en[opsx]|ens|bond|br|vlan|wlan|team)[0-9a-z.]*[0-9]$`)
