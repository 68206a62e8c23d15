package load

import (
	"cmp"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Changes returns the differences between two configurations, one per line, in the terms that the configuration files
// use. Secrets are masked.
func Changes(old, next *config.Config) []string {
	routers := labeler[config.VRRP]{`virtual router "%s"`, func(v *config.VRRP) string { return v.Name }}
	groups := labeler[config.SyncGroup]{`sync group "%s"`, func(g *config.SyncGroup) string { return g.Name }}
	anycast := labeler[config.Anycast]{`anycast "%s"`, func(a *config.Anycast) string { return a.Name }}
	services := labeler[config.Service]{`service "%s"`, func(s *config.Service) string { return s.Name }}
	noName := func(*config.ConnectionSync) string { return "" }
	connectionSync := labeler[config.ConnectionSync]{"connection_sync%s", noName}

	var c changes
	c.keys("node", nodeKeys, old, next)
	compareRouters := func(label string, a, b *config.VRRP) {
		c.keys(label, vrrpKeys, a, b)
		sameTemplate := a.InterfaceTemplate != "" && a.InterfaceTemplate == b.InterfaceTemplate
		if sameTemplate { // it may still yield a different interface
			c.value(label+": interface", "", a.Interface, b.Interface)
		}
	}
	c.pairByName(routers, old.VRRP, next.VRRP, compareRouters)
	c.compareBlocks(groups, syncGroupKeys, old.SyncGroups, next.SyncGroups)
	c.compareBlocks(anycast, anycastKeys, old.Anycast, next.Anycast)
	was, now := config.Different(old, next)
	c.compareBlocks(services, serviceKeys, was, now)
	c.compareBlocks(connectionSync, connectionSyncKeys, asList(old.Sync), asList(next.Sync))
	c.value("ipvs: expire_quiescent_template", "", !old.KeepQuiescentTemplates, !next.KeepQuiescentTemplates)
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

// changes collects the lines of Changes. In its methods, label is the text that precedes a difference in its line,
// and kind is the type of the enclosing tracker or check, or empty. The kind decides which keys are secret.
type changes []string

func (c *changes) addf(format string, args ...any) { *c = append(*c, fmt.Sprintf(format, args...)) }

// keys compares two blocks, key by key.
func (c *changes) keys(label string, s *section, old, next any) {
	oldValues := s.canonical(old).values
	nextValues := s.canonical(next).values
	for i := range s.keys {
		k := &s.keys[i]
		if k.parts != nil {
			c.parts(label, k.name, k.parts(old), k.parts(next))
			continue
		}
		name := label + ": " + k.name
		was, now := oldValues[i], nextValues[i]
		partlySecret := k.name == "notify" || k.name == "move"
		if oldTable, isTable := was.(map[string]any); isTable && partlySecret {
			c.table(name, "", oldTable, now.(map[string]any))
			continue
		}
		if k.name == "priority" {
			name += " of" // the name of the node follows
		}
		if k.traits.has(sensitive) {
			c.secretValue(name, was, now)
		} else {
			c.value(name, "", k.shown(was), k.shown(now))
		}
	}
}

// parts compares two results of key.parts.
func (c *changes) parts(label, key string, old, next any) {
	switch old := old.(type) {
	case []config.Tracker:
		compare := func(label string, a, b *config.Tracker) {
			c.table(label+":", a.Kind, canonicalTracker(*a), canonicalTracker(*b))
			c.value(label+": only checked at its interval", "", a.Polled, b.Polled) // the digest doesn't cover this
		}
		labels := labeler[config.Tracker]{label + ": tracker %s", (*config.Tracker).Name}
		c.pairByName(labels, old, next.([]config.Tracker), compare)
	case []config.Check:
		c.checks(label, old, next.([]config.Check))
	case []config.Real:
		labels := labeler[config.Real]{label + ": real server %s", (*config.Real).String}
		c.compareBlocks(labels, realKeys, old, next.([]config.Real))
	default:
		c.value(label+": "+key, "", old, next)
	}
}

// checks compares two lists of checks. It names the checks only if a list has several.
func (c *changes) checks(label string, old, next []config.Check) {
	name := func(k *config.Check) string {
		if len(old) <= 1 && len(next) <= 1 {
			return ""
		}
		if k.Port == 0 {
			return " " + k.Type
		}
		return fmt.Sprintf(" %s of port %d", k.Type, k.Port)
	}
	labels := labeler[config.Check]{label + ": check%s", name}
	c.pairByName(labels, old, next, func(label string, a, b *config.Check) {
		c.table(label+":", b.Type, canonicalRealCheck(*a), canonicalRealCheck(*b))
	})
}

// value compares two values of a key: tables by their keys, lists by their elements.
func (c *changes) value(label, kind string, old, next any) {
	if a, ok := entries(old); ok {
		if b, ok := entries(next); ok {
			c.table(label, kind, a, b)
			return
		}
	}
	a, oldIsList := elements(old)
	b, nextIsList := elements(next)
	if !oldIsList || !nextIsList {
		was := formatValue(old)
		now := formatValue(next)
		if was != now {
			c.addf("%s: %s -> %s", strings.TrimSuffix(label, " of"), was, now)
		}
		return
	}
	for _, e := range b {
		if !slices.Contains(a, e) {
			c.addf("%s: + %s", label, e)
		}
	}
	for _, e := range a {
		if !slices.Contains(b, e) {
			c.addf("%s: - %s", label, e)
		}
	}
}

// table compares two tables, in the order of their keys.
func (c *changes) table(label, kind string, old, next map[string]any) {
	keys := map[string]any{}
	maps.Copy(keys, old)
	maps.Copy(keys, next)
	for _, key := range slices.Sorted(maps.Keys(keys)) {
		if partIsSecret(kind, key) {
			c.secretValue(label+" "+key, old[key], next[key])
		} else {
			c.value(label+" "+key, kind, old[key], next[key])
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
			k := &v.keys[i]
			all[k.name] = k.shown(v.values[i])
		}
		return all, true
	}
	return nil, false
}

// elements returns the elements of a list as texts, and whether v is a list. Nil is an empty list.
func elements(v any) ([]string, bool) {
	switch v := v.(type) {
	case nil:
		return nil, true
	case []string:
		return v, true
	case []any:
		return slicesx.Map(v, formatValue), true
	}
	return nil, false
}

// secretValue compares two values that may be secrets.
func (c *changes) secretValue(label string, old, next any) {
	if reflect.DeepEqual(old, next) {
		return
	}
	was := masked(old)
	now := masked(next)
	if was == now {
		c.addf("%s: %s, changed", label, now)
		return
	}
	c.addf("%s: %s -> %s", label, was, now)
}

// masked formats a value without its secret parts.
func masked(v any) string {
	if values, ok := v.([]any); ok {
		v = slicesx.Map(values, func(e any) string { return fmt.Sprint(e) })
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

func formatValue(v any) string {
	switch v := v.(type) {
	case nil:
		return none
	case map[string]any:
		setting := func(key string) string { return fmt.Sprintf("%s = %v", key, v[key]) }
		keys := slices.Sorted(maps.Keys(v))
		return commaList(slicesx.Map(keys, setting))
	}
	return cmp.Or(fmt.Sprint(v), none)
}

// shown converts a value from the canonical form to the form that Changes returns.
func (k *key) shown(value any) any {
	switch {
	case value == "" && k.preset != "":
		return k.presetText() // omitted in the canonical form
	case value == int64(0) && k.traits.has(omitEmpty):
		return nil
	}
	return value
}

// asList returns an optional block as a list with at most one element.
func asList[T any](block *T) []T {
	if block == nil {
		return nil
	}
	return []T{*block}
}

// labeler makes the labels for the elements of a list.
type labeler[T any] struct {
	format string // the first %s stands for the name
	name   func(*T) string
}

func (l labeler[T]) label(name string) string { return strings.Replace(l.format, "%s", name, 1) }

// compareBlocks compares two lists of blocks with pairByName. It compares matching blocks by the keys of section s.
func (c *changes) compareBlocks[T any](labels labeler[T], s *section, old, next []T) {
	c.pairByName(labels, old, next, func(label string, a, b *T) {
		c.keys(label, s, a, b)
	})
}

// pairByName matches the elements of two lists by name. It reports elements that are in only one list, and compares the
// matching pairs. Elements with the same name are matched in order.
func (c *changes) pairByName[T any](labels labeler[T], old, next []T, compare func(label string, a, b *T)) {
	unmatched := make(map[string][]*T) // the elements of old that have no partner yet, by name
	for i := range old {
		id := labels.name(&old[i])
		unmatched[id] = append(unmatched[id], &old[i])
	}
	for i := range next {
		id := labels.name(&next[i])
		label := labels.label(id)
		if candidates := unmatched[id]; len(candidates) > 0 {
			unmatched[id] = candidates[1:]
			if !reflect.DeepEqual(candidates[0], &next[i]) {
				compare(label, candidates[0], &next[i])
			}
			continue
		}
		c.addf("%s added", label)
	}
	for i := range old {
		id := labels.name(&old[i])
		if slices.Contains(unmatched[id], &old[i]) {
			c.addf("%s removed", labels.label(id))
		}
	}
}
