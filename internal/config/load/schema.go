package load

import (
	"reflect"
	"slices"
	"strings"
	"sync"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// key describes one key of the configuration. Reading, messages, suggestions, the digest and the
// reference use this description.
type key struct {
	name   string
	kind   kind
	preset string // the default in TOML; empty if there is none or it depends on other keys
	// ptr returns a pointer to the field of a block that stores the key's value. If ptr is nil, table.fill skips the
	// key, and a decode function reads it.
	ptr func(block any) any
	// value returns the key's value in canonical form, which is the form that the digest covers. If value is nil, the
	// canonical form is derived from the field behind ptr.
	value func(block any) any
	// parts returns the value that Changes compares. It is set if the value has named parts, or if the canonical form
	// differs from the form in the config.
	parts func(block any) any
	traits
	// help, sample, with and form make up the entry in the reference. If there is no preset, help may end with
	// "Default: …".
	help   string
	sample string // an example of the value in TOML; a boolean needs none
	with   string // other keys of the table that the example needs, one on each line
	form   string // the type in words, if the kind does not describe the whole value
	digest string // the name in the digest, if it is not derived from the field name
}

// traits are further properties of a key.
type traits uint8

const (
	mandatory  traits = 1 << iota // must be present
	sensitive                     // may be a secret; keys in a table have their own traits
	omitEmpty                     // omitted in the canonical text if it is empty
	omitPreset                    // omitted there if it equals the preset
	addedLater                    // omitted in the digest too if it is empty, because earlier versions lack it
)

func (t traits) has(trait traits) bool { return t&trait != 0 }

// presetText returns the preset without its quotes.
func (k *key) presetText() string { return strings.Trim(k.preset, `"`) }

// ptrOf returns the function for key.ptr.
func ptrOf[T, F any](field func(*T) *F) func(any) any {
	return func(block any) any { return field(block.(*T)) }
}

// valueOf returns the function for key.value or key.parts.
func valueOf[T any](text func(*T) any) func(any) any {
	return func(block any) any { return text(block.(*T)) }
}

// section is one table of the configuration.
type section struct {
	header string // as in a file: [[service]]
	keys   []key
	// names lists the names of all keys. The list required holds only the names of the required keys.
	names, required []string
	// labels holds the text that precedes the value of each key in the digest.
	labels []string
}

func newSection(header string, keys ...key) *section {
	name := func(k key) string { return k.name }
	label := func(k key) string { return `"` + k.digestName() + `":` }
	required := slicesx.Filter(keys, func(k key) bool { return k.traits.has(mandatory) })
	return &section{
		header:   header,
		keys:     keys,
		names:    slicesx.Map(keys, name),
		required: slicesx.Map(required, name),
		labels:   slicesx.Map(keys, label),
	}
}

// find returns the key with the given name, or nil.
func (s *section) find(name string) *key {
	i := slices.Index(s.names, name)
	if i < 0 {
		return nil
	}
	return &s.keys[i]
}

// setDefaults stores the default of each key in a block.
func (s *section) setDefaults(block any) {
	for _, k := range s.keys {
		if inner, ok := k.kind.(group); ok {
			inner.setDefaults(k.ptr(block))
		} else if k.preset != "" {
			root, _ := syntax.Parse(k.name+" = "+k.preset, schema{})
			preset := value{node: root.Children[0]}
			k.kind.read(preset, k.ptr(block))
		}
	}
}

// defaults returns a function that returns a block with the presets of a section. It parses them only once.
func defaults[T any](s *section) func() T {
	return sync.OnceValue(func() (block T) {
		s.setDefaults(&block)
		return block
	})
}

// fill reads the keys of a table into a block that already holds the defaults. It reports unknown keys and
// missing ones.
func (t *table) fill(s *section, block any) {
	t.section = s
	t.known = s.names
	t.required = s.required
	for _, n := range t.node.Children {
		if k := s.find(n.Key); k != nil && k.ptr != nil {
			v := t.valueOf(n)
			prob := k.kind.read(v, k.ptr(block))
			t.found.accept(v.place, prob)
		}
	}
	t.finish()
}

// canonicalBlock holds the canonical values of a block, in the order of the section's keys.
type canonicalBlock struct {
	*section
	values []any
}

func (s *section) canonical(block any) canonicalBlock {
	out := canonicalBlock{section: s, values: make([]any, len(s.keys))}
	for i := range s.keys {
		k := &s.keys[i]
		switch {
		case k.value != nil:
			out.values[i] = k.value(block)
		case k.ptr != nil:
			out.values[i] = canonicalValue(k.kind, k.ptr(block))
		}
		if k.traits.has(omitPreset) && out.values[i] == k.presetText() {
			out.values[i] = ""
		}
	}
	return out
}

func empty(value any) bool {
	if value == nil {
		return true
	}
	v := reflect.ValueOf(value)
	if v.Kind() == reflect.Slice {
		return v.Len() == 0
	}
	return v.IsZero()
}

// digestName returns the name of the key in the digest, such as SlowStart.
func (k *key) digestName() string {
	if k.digest != "" {
		return k.digest
	}
	name := ""
	for part := range strings.SplitSeq(k.name, "_") {
		isAcronym := slices.Contains([]string{"id", "ttl", "vmac", "garp"}, part)
		if isAcronym {
			name += strings.ToUpper(part)
		} else {
			name += strings.ToUpper(part[:1]) + part[1:]
		}
	}
	return name
}

// sections returns the tables of the configuration in the order of the reference.
func sections() []*section {
	return []*section{
		nodeKeys,
		vrrpKeys,
		proxyKeys,
		garpKeys,
		moveKeys,
		vrrpNotifyKeys,
		syncGroupKeys,
		groupNotifyKeys,
		anycastKeys,
		anycastNotifyKeys,
		serviceKeys,
		serviceNotifyKeys,
		checkKeys,
		tunnelKeys,
		realKeys,
		connectionSyncKeys,
		ipvsKeys,
		timeoutKeys,
		marksKeys,
		apiKeys,
	}
}

// headerOf returns the header of the table that a key belongs to, or an empty string.
func headerOf(key string) string {
	isHook := slices.Contains(config.NotifyStates(), key) || key == "take"
	for _, s := range sections() {
		holdsHooks := strings.HasSuffix(s.header, ".notify]") || s == moveKeys
		if holdsHooks && !isHook {
			continue // many tables have user and timeout
		}
		if s.find(key) != nil {
			return s.header
		}
	}
	return checkHeaderOf(key)
}

// keyOfNode returns the description of n's key, or nil if there is none. The parent of n must be a table.
func keyOfNode(n *syntax.Node) *key {
	header := n.Parent.Header()
	sameHeader := func(s *section) bool { return strings.Trim(s.header, "[]") == header }
	if s, found := slicesx.Find(sections(), sameHeader); found {
		return s.find(n.Key)
	}
	return nil
}

// keyCalled returns the first key with the given name, or nil.
func keyCalled(name string) *key {
	for _, s := range sections() {
		if k := s.find(name); k != nil {
			return k
		}
	}
	return nil
}

// schema answers the questions of package syntax.
type schema struct{}

func (schema) Wants(key string) syntax.Kind {
	if k := keyCalled(key); k != nil {
		switch k.kind.(type) {
		case boolean:
			return syntax.Bool
		case integer:
			return syntax.Integer
		}
	}
	return 0
}

// Showable is false for an unknown key, which might be a misspelled key that holds a password.
func (schema) Showable(key string) bool {
	k := keyCalled(key)
	known := k != nil || checkHeaderOf(key) != ""
	markedSecret := k != nil && k.traits.has(sensitive)
	return known && !markedSecret && !partIsSecret("", key)
}

func (schema) Repeats(name string) bool {
	repeating := []string{
		"vrrp",
		"service",
		"sync_group",
		"service.real",
		"service.check",
		"service.real.check",
		"vrrp.track",
		"sync_group.track",
		"anycast",
		"anycast.track",
	}
	return slices.Contains(repeating, name)
}
