package load

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Changes returns the differences between two configurations, one per line, in the terms that the configuration files
// use. Secrets are masked.
func Changes(old, next *config.Config) []string {
	routerName := func(v *config.VRRP) string { return v.Name }
	groupName := func(g *config.SyncGroup) string { return g.Name }
	anycastName := func(a *config.Anycast) string { return a.Name }
	serviceName := func(s *config.Service) string { return s.Name }
	noName := func(*config.ConnectionSync) string { return "" }

	var c changes
	c.keys("node", nodeKeys, old, next)
	compareRouters := func(what string, a, b *config.VRRP) {
		c.keys(what, vrrpKeys, a, b)
		if a.InterfaceTemplate == b.InterfaceTemplate && a.InterfaceTemplate != "" {
			c.value(what+": interface", "", a.Interface, b.Interface)
		}
	}
	pairByName(&c, `virtual router "%s"`, old.VRRP, next.VRRP, routerName, compareRouters)
	blocks(&c, `sync group "%s"`, syncGroupKeys, old.SyncGroups, next.SyncGroups, groupName)
	blocks(&c, `anycast "%s"`, anycastKeys, old.Anycast, next.Anycast, anycastName)
	was, now := config.Different(old, next)
	blocks(&c, `service "%s"`, serviceKeys, was, now, serviceName)
	blocks(&c, "connection_sync%s", connectionSyncKeys, present(old.Sync), present(next.Sync), noName)
	c.keys("ipvs timeouts", timeoutKeys, &old.Timeouts, &next.Timeouts)
	c.keys("checks", marksKeys, old, next)
	c.keys("api", apiKeys, &old.API, &next.API)

	for placeholder, value := range next.Secrets {
		if was, known := old.Secrets[placeholder]; known && was != value {
			c.addf("content of %s: changed", secret.Where(placeholder))
		}
	}
	return c
}

type changes []string

func (c *changes) addf(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

// keys compares two blocks, key by key.
func (c *changes) keys(what string, s *section, old, next any) {
	a := s.canonical(old)
	b := s.canonical(next)
	for i := range s.keys {
		k := &s.keys[i]
		if k.parts != nil {
			c.parts(what, k.name, k.parts(old), k.parts(next))
			continue
		}
		name := what + ": " + k.name
		partlySecret := k.name == "notify" || k.name == "move"
		if was, isTable := a.values[i].(map[string]any); isTable && partlySecret {
			c.table(name, "", was, b.values[i].(map[string]any))
			continue
		}
		if k.name == "priority" {
			name += " of" // the name of the node follows
		}
		if k.traits&secretive != 0 {
			c.hidden(name, a.values[i], b.values[i])
		} else {
			c.value(name, "", k.shown(a.values[i]), k.shown(b.values[i]))
		}
	}
}

// parts compares two results of key.parts.
func (c *changes) parts(what, key string, old, next any) {
	switch old := old.(type) {
	case []config.Tracker:
		compare := func(what string, a, b *config.Tracker) {
			c.table(what+":", a.Kind, canonicalTracker(*a), canonicalTracker(*b))
		}
		pairByName(c, what+": tracker %s", old, next.([]config.Tracker), (*config.Tracker).Name, compare)
	case []config.Check:
		c.checks(what, old, next.([]config.Check))
	case []config.Real:
		blocks(c, what+": real server %s", realKeys, old, next.([]config.Real), (*config.Real).String)
	default:
		c.value(what+": "+key, "", old, next)
	}
}

func (c *changes) checks(what string, old, next []config.Check) {
	name := func(k *config.Check) string {
		if len(old) <= 1 && len(next) <= 1 {
			return ""
		}
		if k.Port == 0 {
			return " " + k.Type
		}
		return fmt.Sprintf(" %s of port %d", k.Type, k.Port)
	}
	pairByName(c, what+": check%s", old, next, name, func(what string, a, b *config.Check) {
		c.table(what+":", b.Type, canonicalRealCheck(*a), canonicalRealCheck(*b))
	})
}

// value compares two values of a key: tables by their keys, lists by their elements.
func (c *changes) value(what, kind string, old, next any) {
	if a, ok := entries(old); ok {
		if b, ok := entries(next); ok {
			c.table(what, kind, a, b)
			return
		}
	}
	a, oldIsList := elements(old)
	b, nextIsList := elements(next)
	if !oldIsList || !nextIsList {
		was := inWords(old)
		now := inWords(next)
		if was != now {
			c.addf("%s: %s -> %s", strings.TrimSuffix(what, " of"), was, now)
		}
		return
	}
	for _, e := range b {
		if !slices.Contains(a, e) {
			c.addf("%s: + %s", what, e)
		}
	}
	for _, e := range a {
		if !slices.Contains(b, e) {
			c.addf("%s: - %s", what, e)
		}
	}
}

func (c *changes) table(what, kind string, old, next map[string]any) {
	keys := map[string]any{}
	maps.Copy(keys, old)
	maps.Copy(keys, next)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if partIsSecret(kind, key) {
			c.hidden(what+" "+key, old[key], next[key])
		} else {
			c.value(what+" "+key, kind, old[key], next[key])
		}
	}
}

// entries returns the keys of a table. Nil is an empty table.
func entries(v any) (map[string]any, bool) {
	switch v := v.(type) {
	case nil:
		return nil, true
	case map[string]any:
		return v, true
	case canonicalBlock:
		all := make(map[string]any, len(v.keys))
		for i := range v.keys {
			all[v.keys[i].name] = v.keys[i].shown(v.values[i])
		}
		return all, true
	}
	return nil, false
}

func elements(v any) ([]string, bool) {
	switch v := v.(type) {
	case nil:
		return nil, true
	case []string:
		return v, true
	case []any:
		return slicesx.Map(v, inWords), true
	}
	return nil, false
}

// hidden compares two values that may be secrets.
func (c *changes) hidden(what string, old, next any) {
	if reflect.DeepEqual(old, next) {
		return
	}
	was := masked(old)
	now := masked(next)
	if was == now {
		c.addf("%s: %s, changed", what, now)
		return
	}
	c.addf("%s: %s -> %s", what, was, now)
}

func masked(v any) string {
	if list, ok := v.([]any); ok {
		v = slicesx.Map(list, func(e any) string { return fmt.Sprint(e) })
	}
	switch v := v.(type) {
	case nil:
		return none
	case []string: // a program
		return cmp.Or(secret.Command(v).String(), none)
	case string:
		return cmp.Or(secret.Text(v).String(), none)
	}
	return secret.Mask
}

const none = "none"

func inWords(v any) string {
	switch v := v.(type) {
	case nil:
		return none
	case map[string]any:
		setting := func(key string) string { return fmt.Sprintf("%s = %v", key, v[key]) }
		keys := slices.Sorted(maps.Keys(v))
		return list(slicesx.Map(keys, setting))
	}
	return cmp.Or(fmt.Sprint(v), none)
}

// shown converts a value from the canonical form to the form that Changes returns.
func (k *key) shown(value any) any {
	switch {
	case value == "" && k.preset != "":
		return strings.Trim(k.preset, `"`) // omitted in the canonical form
	case value == int64(0) && k.traits&omitEmpty != 0:
		return nil
	}
	return value
}

// present returns an optional block as a list with at most one element.
func present[T any](block *T) []T {
	if block == nil {
		return nil
	}
	return []T{*block}
}

// blocks compares two lists of blocks with pairByName. It compares matching blocks by the keys of section s.
func blocks[T any](c *changes, format string, s *section, old, next []T, name func(*T) string) {
	pairByName(c, format, old, next, name, func(what string, a, b *T) { c.keys(what, s, a, b) })
}

// pairByName matches the elements of two lists by name. It reports elements that are in only one list, and compares the
// matching pairs. Elements with the same name are matched in order.
func pairByName[T any](
	c *changes, format string, old, next []T, name func(*T) string, compare func(what string, a, b *T),
) {
	earlier := make(map[string][]*T)
	for i := range old {
		called := name(&old[i])
		earlier[called] = append(earlier[called], &old[i])
	}
	for i := range next {
		called := name(&next[i])
		what := strings.Replace(format, "%s", called, 1)
		if known := earlier[called]; len(known) > 0 {
			earlier[called] = known[1:]
			if !reflect.DeepEqual(known[0], &next[i]) {
				compare(what, known[0], &next[i])
			}
			continue
		}
		c.addf("%s added", what)
	}
	for i := range old {
		if called := name(&old[i]); slices.Contains(earlier[called], &old[i]) {
			c.addf("%s removed", strings.Replace(format, "%s", called, 1))
		}
	}
}
