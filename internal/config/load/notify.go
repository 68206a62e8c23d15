package load

import (
	"path/filepath"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

func (l *loader) decodeNotify(t *table, keys *section, states []string) *config.Notify {
	c := t.table("notify")
	if c == nil {
		return nil
	}
	n := &config.Notify{On: map[string]config.NotifyHook{}}
	keys.setDefaults(n)
	c.fill(keys, n)
	for _, state := range states {
		if c.child(state) != nil {
			n.On[state] = l.decodeHook(c, state, n.User)
		}
	}
	if !c.hasUnknownKeys() && len(n.On) == 0 {
		c.found.add(c.as(theBlock), problem{
			message: "this table has no hook",
			legal:   "at least one of " + commaList(states),
		})
	}
	return n
}

const notifyLegal = `a program as a list, ["/usr/local/bin/page", "master"], ` +
	`or { command = [...], url = "https://..." }`

// decodeHook reads the hook of one state: a program as a list, or a table with a program, a URL
// or both.
func (l *loader) decodeHook(t *table, state, user string) (hook config.NotifyHook) {
	v, _ := t.get(state)
	switch v.node.Kind {
	case syntax.Array, syntax.String:
		hook.Command = l.decodeProgram(t, state, user)
	case syntax.Table:
		c := v.table()
		hook.Command = l.decodeProgram(c, "command", user)
		if f := c.text("url", "an http or https URL"); f.good {
			text, known := c.found.reveal(f.value)
			isWebURL := webURL(text) != nil
			if known && !isWebURL {
				c.found.add(f.place, problem{
					message: "not an http or https URL",
					legal:   `such as "https://hooks.example.org/haldir"`,
				})
			}
			hook.URL = config.Secret(f.value)
		}
		c.finish()
		if !c.hasUnknownKeys() && len(v.node.Children) == 0 {
			t.found.add(v.place, problem{message: "this hook does nothing", legal: notifyLegal})
		}
	default:
		v.reportType("a program", notifyLegal, "")
	}
	return hook
}

// decodeProgram reads a program with its arguments, and records a later check that user can run it safely.
func (l *loader) decodeProgram(t *table, key, user string) (command []string) {
	words := t.command(key)
	pathValid := false
	for i, f := range words {
		switch {
		case !f.good: // already reported
		case strings.ContainsRune(f.value, 0):
			t.found.add(f.place, problem{message: "a NUL character is not allowed", legal: commandLegal})
		case i == 0 && strings.Contains(f.value, "://"):
			t.found.add(f.place, problem{message: "expected a program, not a URL", legal: `{ url = "https://..." }`})
		case i == 0 && !filepath.IsAbs(f.value):
			prob := problem{message: "not an absolute path", legal: commandLegal}
			if f.value == "systemctl" {
				prob.legal = `"/usr/bin/systemctl", with user = "root" in the same table`
			}
			t.found.add(f.place, prob)
		case i == 0:
			pathValid = true
		}
		command = append(command, f.value)
	}
	if !pathValid {
		return command
	}
	program := filepath.Base(command[0])
	controlsUnits := program == "systemctl" || program == "service"
	if user == "nobody" && controlsUnits {
		t.found.warn(words[0].as(theBlock), problem{
			message: "this runs as nobody, who may not start or stop units",
			legal:   `user = "root" in the same table`,
		})
	}
	check := func(doc *document) { doc.checkProgram(words[0].place, command, user, severityFault) }
	l.deferred = append(l.deferred, check)
	return command
}

// canonicalNotify returns n in the form that it has in a configuration file.
func canonicalNotify(n *config.Notify) map[string]any {
	if n == nil {
		return nil
	}
	c := map[string]any{"user": n.User, "timeout": phrase.Duration(n.Timeout, phrase.Exact)}
	for state, hook := range n.On {
		c[state] = withoutEmpty(map[string]any{
			"command": []string(hook.Command),
			"url":     string(hook.URL),
		})
	}
	return c
}
