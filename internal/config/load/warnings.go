package load

import (
	"cmp"
	"fmt"
	"net/netip"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// asTOMLList converts a comma-separated string to a TOML list. It returns an
// empty string if that cannot be what the user meant.
func asTOMLList(text string) string {
	var words []string
	for word := range strings.SplitSeq(text, ",") {
		word = strings.TrimSpace(word)
		if strings.HasPrefix(word, "*") || strings.HasPrefix(word, ":") {
			return "" // all addresses of the host, which are not supported
		}
		if word != "" {
			words = append(words, strconv.Quote(word))
		}
	}
	return "[" + commaList(words) + "]"
}

// shellWords splits a command line as a shell does, with quotes. It reports false if the line
// needs a shell.
func shellWords(line string) (words []string, ok bool) {
	var word strings.Builder
	quote := rune(0) // the opening quote of the current string, or 0 outside of quotes
	inWord := false
	for _, r := range line {
		switch {
		case quote != 0 && r == quote:
			quote = 0
		case quote != 0:
			word.WriteRune(r)
		case r == '"' || r == '\'':
			quote = r
			inWord = true
		case r == ' ' || r == '\t':
			if inWord {
				words = append(words, word.String())
				word.Reset()
			}
			inWord = false
		case strings.ContainsRune("|&;<>()$`*?~", r):
			return nil, false
		default:
			inWord = true
			word.WriteRune(r)
		}
	}
	if inWord {
		words = append(words, word.String())
	}
	quotesClosed := quote == 0
	return words, quotesClosed && len(words) > 0
}

const (
	commandLegal = "the absolute path of a program, then its arguments"
	shellLegal   = `["/bin/sh", "-c", "…"]`
)

// command reads a program with its arguments: a list, or one string as in other programs.
func (t *table) command(key string) []field[string] {
	v, present := t.get(key)
	if !present || v.node.Kind != syntax.String {
		words, _ := t.strings(key, commandLegal)
		t.found.warnCommand(words)
		return words
	}
	split, ok := shellWords(v.node.Text)
	switch {
	case !ok:
		t.found.add(v.as(theBlock), problem{
			message: "haldir does not run commands in a shell",
			legal:   shellLegal + builtinCheckHint(v.node.Text),
		})
		return nil
	case len(split) > 1:
		t.found.warn(v.as(theBlock), problem{
			message: "this string is split at its spaces",
			legal:   `a list: ["/usr/lib/x", "--full"]`,
		})
	}
	words := slicesx.Map(split, func(word string) field[string] {
		return field[string]{place: v.place, value: word, set: true, good: true}
	})
	t.found.warnCommand(words)
	return words
}

// shellVariable matches a word that a shell would replace.
var shellVariable = lazyregexp.New(`^\$\{?([A-Z_]+)\}?$`)

// warnCommand warns of commands that need a shell.
func (c *collector) warnCommand(words []field[string]) {
	for i, w := range words {
		switch {
		case !w.good: // already reported
		case len(words) == 1 && strings.ContainsAny(w.value, " \t"):
			c.warn(w.as(theBlock), problem{
				message: "the path of a program contains spaces: haldir does not split it",
				legal:   `["/usr/lib/x", "--full"], or ` + shellLegal,
			})
		case i > 0 && shellVariable().MatchString(w.value):
			c.warn(w.as(theBlock), problem{
				message: "the program gets " + w.value + " unchanged, because no shell replaces it",
				legal:   "read the variable in the program",
			})
		}
	}
}

var (
	localURL  = lazyregexp.New(`\b(https?)://(?:localhost|127\.0\.0\.1|\[::1\])(?::(\d+))?`)
	localPort = lazyregexp.New(`\b(?:nc|ncat|netcat)\b.*\b(?:localhost|127\.0\.0\.1)\s+(\d+)`)
)

// builtinCheckHint suggests the tracker that replaces a command. It omits the path of a URL, which may
// be a secret.
func builtinCheckHint(line string) string {
	if m := localURL().FindStringSubmatch(line); m != nil {
		scheme := m[1]
		port := cmp.Or(m[2], webPorts[scheme])
		return fmt.Sprintf(`; or without a program: check = { type = "%s", port = %s, path = "/…" }`, scheme, port)
	}
	if m := localPort().FindStringSubmatch(line); m != nil {
		return fmt.Sprintf(`; or without a program: check = { type = "tcp", port = %s }`, m[1])
	}
	return ""
}

// searchedProcess returns the name of the process that a command looks for, or an empty string. It accepts pgrep and
// pkill only with -x, because otherwise they also match a part of a process name.
func searchedProcess(words []string) string {
	last := len(words) - 1
	if len(words) < 2 || !isName(words[last]) {
		return ""
	}
	program := filepath.Base(words[0])
	options := strings.Join(words[1:last], " ")
	switch program + " " + options {
	case "killall -0", "pkill -0 -x", "pidof ", "pgrep -x":
		return words[last]
	}
	return ""
}

// warnAddresses warns of a VIP that is the host's only address on the interface. Only the address owner can send
// adverts from it.
func (doc *document) warnAddresses(b *vrrpBlock) {
	if b.Priorities.For(doc.node) == track.Owner {
		return
	}
	for _, f := range b.addresses {
		vip := f.parsed.Prefix.Addr()
		own := doc.host.addressesOn(b.Interface, vip)
		other := func(a netip.Addr) bool { return a != vip && !a.IsLinkLocalUnicast() }
		isOnlyAddress := slices.Contains(own, vip) && !slices.ContainsFunc(own, other)
		if isOnlyAddress {
			doc.report.fault(f.place, problem{
				message: fmt.Sprintf("%s is the only address of this host on %s: "+
					"it would move to the other node on a failover",
					vip, b.Interface),
				legal: "an address that does not belong to any host",
			})
		}
	}
}

// warnSource warns of an interface without an address to send adverts from.
func (doc *document) warnSource(b *vrrpBlock) {
	if doc.host.listErr != nil {
		return
	}
	for _, p := range b.VRRP.Addresses {
		sources := doc.host.addressesOn(b.Interface, p.Addr())
		if len(sources) == 0 {
			doc.report.warn(b.iface.place, problem{
				message: fmt.Sprintf("this host has no %s address on this interface to send adverts from, "+
					"so it cannot become master",
					family(p.Addr())),
				legal: "an interface with an address of its own",
				risk:  config.RiskMismatch,
			})
			return
		}
	}
}

// addressesOn returns this host's addresses on an interface, limited to the address family of the argument like.
func (h *host) addressesOn(ifname string, like netip.Addr) []netip.Addr {
	own := slicesx.Filter(h.addresses, func(a HostAddress) bool {
		return a.Interface.Name == ifname && a.Prefix.Addr().Is4() == like.Is4()
	})
	return slicesx.Map(own, func(a HostAddress) netip.Addr { return a.Prefix.Addr() })
}

// warnLabels warns of labels that ifconfig does not show.
func (doc *document) warnLabels(b *vrrpBlock) {
	for _, f := range b.addresses {
		label := f.parsed.Label
		onMainInterface := f.parsed.Interface == "" && b.Interface != ""
		if label != "" && onMainInterface && !labelFits(label, b.Interface) {
			fullLabel := b.Interface + ":" + label
			meant := strings.Replace(f.value, "label "+label, "label "+fullLabel, 1)
			doc.report.warn(f.place, problem{
				message: "label " + label + " does not begin with the name of the interface, " +
					"so ifconfig does not show it",
				legal:      alsoLegal,
				suggestion: strconv.Quote(meant),
			})
		}
	}
}

// warnReals warns of IPv6 addresses whose last group looks like a port, and of a service without any weight.
func (doc *document) warnReals(b *serviceBlock) {
	for _, r := range b.real {
		if !r.Address.Is6() || r.Port != 0 {
			continue
		}
		host, port, ok := portWithoutBrackets(r.value)
		if !ok {
			continue
		}
		listens := slices.ContainsFunc(b.listen, func(f listenField) bool {
			return f.at.Port() == port
		})
		isWebPort := slices.Contains([]uint16{80, 443, 8080, 8443}, port)
		if listens || isWebPort {
			meant := netip.AddrPortFrom(host, port)
			doc.report.warn(r.place, problem{
				message: fmt.Sprintf("this is the address %s without a port", r.Address),
				legal:   strconv.Quote(meant.String()) + " for an address with a port",
			})
		}
	}
	if b.allRealsValid() && b.totalWeight() == 0 {
		doc.report.warn(b.place, problem{message: "all real servers have weight 0: the service accepts no connections"})
	}
}

// warnPersistence warns of a persistence mask for an address family that no listener uses.
func (doc *document) warnPersistence(b *serviceBlock) {
	four := slices.ContainsFunc(b.Listen, func(at netip.AddrPort) bool { return at.Addr().Is4() })
	six := slices.ContainsFunc(b.Listen, func(at netip.AddrPort) bool { return at.Addr().Is6() })
	if b.isSet("persistence_prefix") && !six {
		doc.report.warn(b.at("persistence_prefix"), problem{
			message: "no effect: this is for IPv6, and all listeners use IPv4",
			legal:   fmt.Sprintf(`persistence_mask = "/%d"`, min(b.Attributes.PersistencePrefix6, 32)),
		})
	}
	if b.isSet("persistence_mask") && !four {
		doc.report.warn(b.at("persistence_mask"), problem{
			message: "no effect: this is for IPv4, and all listeners use IPv6",
			legal:   "persistence_prefix",
		})
	}
}

// escapeSequence matches an escape sequence, which works only in double quotes.
var escapeSequence = lazyregexp.New(`\\(r|n|t|x[0-9a-fA-F]{2}|u[0-9a-fA-F]{4})`)

// warnEscapes warns of escape sequences in single quotes.
func (t *table) warnEscapes(keys ...string) {
	for _, key := range keys {
		n := t.child(key)
		if n == nil || n.Kind != syntax.String {
			continue
		}
		singleQuoted := t.src.Text[n.Start] == '\''
		if !singleQuoted || !escapeSequence().MatchString(n.Text) {
			continue
		}
		t.found.warn(t.at(key).as(theBlock), problem{
			message: "TOML does not replace escapes in single quotes, so this check would always fail",
			legal:   "double quotes",
		})
	}
}

// placeholder matches a word that looks like a placeholder in a path.
var placeholder = lazyregexp.New(`\{[A-Za-z_]+\}`)

func (t *table) warnPlaceholders(f field[string]) {
	for _, word := range placeholder().FindAllString(f.value, -1) {
		if word != "{address}" && word != "{port}" {
			t.found.warn(f.place, problem{message: word + " is not a placeholder", legal: "{address}, {port}"})
		}
	}
}

// warnIgnoredFiles warns of files in the drop-in directory that look like configuration but are not read. rank is their
// place in the order of the files.
func warnIgnoredFiles(path string, rank int) (warnings config.Diagnostics) {
	if filepath.Base(Main(path)) != mainFile {
		return nil
	}
	names, _ := inDropInFolder(Main(path)) // Files reports the error
	for _, name := range names {
		ending := strings.ToLower(filepath.Ext(name))
		looksLikeConfig := ending == ".toml" || ending == ".conf" || ending == ".tml"
		if looksLikeConfig && !strings.HasSuffix(name, ".toml") {
			warnings = append(warnings, config.Diagnostic{
				File:    name,
				Rank:    rank,
				Message: "this file is not read",
				Legal:   "a name that ends in .toml",
			})
		}
	}
	return warnings
}
