package load

import (
	"cmp"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// mayBeSecret reports whether messages must not show the value of n.
func mayBeSecret(n *syntax.Node) bool {
	container := n.Kind == syntax.Array || n.Kind == syntax.Table
	emptyString := n.Kind == syntax.String && n.Text == ""
	withoutText := container || emptyString
	if withoutText && len(n.Children) == 0 {
		return false
	}
	for ; n != nil && n.Parent != nil; n = n.Parent {
		if n.Parent.Kind == syntax.Table && keyIsSecret(n) {
			return true
		}
	}
	return false
}

// keyIsSecret reports whether the value of n's key may be a secret. If the value is a table, the answer
// depends on the table's own keys.
func keyIsSecret(n *syntax.Node) bool {
	k := keyOfNode(n)
	markedSecret := k != nil && k.traits.has(sensitive)
	if markedSecret && !n.Holds(syntax.Table) {
		return true
	}
	kind := ""
	if t := n.Parent.Child("type"); t != nil {
		kind = strings.ToLower(t.Text)
	}
	return partIsSecret(kind, n.Key)
}

// partIsSecret reports whether the value of a key may be a secret. kind is the type of the tracker or check, or empty.
func partIsSecret(kind, key string) bool {
	alwaysSecret := []string{"url", "script", "send", "take", "here", "compare"}
	return slices.Contains(alwaysSecret, key) || healthcheck.MayBeSecret(kind, key)
}

// credentialKey matches keys whose value is almost always a secret.
var credentialKey = lazyregexp.New(
	`(?i)\b(url|authentication|[\w-]*(authorization|cookie|password|secret|token|api-?key))["']?[ \t]*=[ \t]*["']`,
)

// warnWorldReadable warns of world-readable files that contain a password or token.
func warnWorldReadable(sources []*source) (warnings config.Diagnostics) {
	for _, src := range sources {
		mode := src.mode.Perm()
		worldReadable := mode&othersRead != 0
		closedToOthers := mode &^ othersAll
		if worldReadable && src.hasCredential() {
			warnings = append(warnings, config.Diagnostic{
				File: src.name,
				Rank: src.rank,
				Message: fmt.Sprintf("all users of this host can read the password or token in this file: "+
					"its mode is %04o",
					mode),
				Legal: fmt.Sprintf("mode %04o", closedToOthers),
			})
		}
	}
	return warnings
}

// hasCredential reports whether the file contains a key that matches credentialKey, outside of comments.
func (s *source) hasCredential() bool {
	occurs := func(word string) bool { return strings.Contains(s.Text, word) }
	if !slices.ContainsFunc([]string{"authentication", "headers", "url"}, occurs) {
		return false // much cheaper than the regular expression, and enough for most files
	}
	for _, match := range credentialKey().FindAllStringIndex(s.Text, -1) {
		before := s.Text[:match[0]]
		lineStart := strings.LastIndexByte(before, '\n') + 1
		inComment := strings.Contains(before[lineStart:], "#")
		if !inComment {
			return true
		}
	}
	return false
}

// takesReference reports whether n may name a file that holds its value, instead of containing the value itself.
func takesReference(n *syntax.Node) bool {
	if n.Parent.Kind != syntax.Table {
		return false
	}
	if k := keyOfNode(n); k != nil && k.ptr != nil {
		return k.traits.has(sensitive)
	}
	isHTTPHeader := n.Parent.Key == "headers"
	return isHTTPHeader || slices.Contains([]string{"url", "send", "body"}, n.Key)
}

// reference returns the placeholder for the secret that { file = "..." } or { credential = "..." } names. It also reads
// the secret, unless the secret is already known. It returns an empty string if the reference is wrong.
func (v value) reference() string {
	placeholder := v.placeholder()
	if placeholder == "" {
		return ""
	}
	if _, err := v.found.resolve(placeholder, secret.Resolve); err != nil {
		report := v.found.secretErrors.add
		if errors.Is(err, secret.ErrNoCredential) {
			report = v.found.secretErrors.warn
		}
		report(v.as(theBlock), problem{message: fmt.Sprintf("cannot read this secret: %v", err)})
	}
	return placeholder
}

// placeholder returns the placeholder for the file or credential that v names. It is empty if v is wrong.
func (v value) placeholder() string {
	const legal = `a string, { file = "/etc/haldir/secret" }, or { credential = "name" }`
	ref := fileName(v.node)
	if ref == nil {
		v.found.add(v.as(theBlock), problem{message: "this names no file with a secret", legal: legal})
		return ""
	}
	wrongFile := ref.Key == "file" && !filepath.IsAbs(ref.Text)
	plainName := ref.Text != "" && !strings.Contains(ref.Text, "/")
	wrongCredential := ref.Key == "credential" && !plainName
	if wrongFile || wrongCredential {
		v.found.add(v.as(theBlock), problem{
			message: "not the absolute path of a file, or the name of a credential",
			legal:   legal,
		})
		return ""
	}
	return secret.Placeholder(ref.Key + " " + ref.Text)
}

// resolve returns and records the text that a placeholder stands for. It calls read only if the text is not known.
func (c *collector) resolve(placeholder string, read func(string) (string, error)) (text string, err error) {
	text = cmp.Or(c.secrets.Reveal(placeholder), c.known.Reveal(placeholder))
	if text == "" {
		if text, err = read(placeholder); err != nil {
			return "", err
		}
	}
	if c.secrets == nil {
		c.secrets = make(secret.Values)
	}
	c.secrets[placeholder] = config.Secret(text)
	return text, nil
}

// reveal returns the text that a value stands for. The result known is false if the value is a secret
// that could not be read.
func (c *collector) reveal(text string) (revealed string, known bool) {
	revealed = c.secrets.Reveal(text)
	unreadable := text != "" && revealed == ""
	return revealed, !unreadable
}

// checkSecrets reports secrets that this node needs and could not read. Without its password, a virtual router would
// become a second master, so a missing password is an error. A node can start without the other secrets.
func (doc *document) checkSecrets() (found findings) {
	if !doc.isDirector {
		return nil
	}
	for _, f := range doc.secretErrors {
		switch {
		case f.severity == severityWarning && doc.opt.Ahead: // stays a warning
		case f.node.Key == "authentication":
			f.severity = severityError
		default:
			f.severity = severityFault
		}
		found = append(found, f)
	}
	return found
}
