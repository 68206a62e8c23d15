package load

import (
	"bytes"
	"reflect"
	"slices"
	"strings"

	"github.com/BurntSushi/toml"

	"github.com/haldir-lb/haldir/internal/config"
)

// canonicalText returns, as TOML, the settings that all nodes share, with all defaults, and with sorted blocks and
// lists. Files with the same meaning have the same canonical text. It contains the authentication password,
// on which directors must agree, but not the settings of a single node: [node], [api], and an interface that
// a template selects on this host.
func canonicalText(c *config.Config) string {
	head := canonicalHead(c)
	var services []canonicalBlock
	byName := func(a, b config.Service) int { return strings.Compare(a.Name, b.Name) }
	for _, s := range slices.SortedFunc(slices.Values(c.Services), byName) {
		services = append(services, serviceKeys.canonical(&s))
	}
	doc := struct {
		VRRP     []any `toml:"vrrp,omitempty"`
		Anycast  []any `toml:"anycast,omitempty"`
		Groups   []any `toml:"sync_group,omitempty"`
		Services []any `toml:"service"`
		Sync     any   `toml:"connection_sync"`
		IPVS     any   `toml:"ipvs"`
	}{
		VRRP:     asStructs(head.VRRP),
		Anycast:  asStructs(head.Anycast),
		Groups:   asStructs(head.Groups),
		Services: asStructs(services),
	}
	if ipvs, present := head.IPVS.(canonicalBlock); present {
		doc.IPVS = ipvs.asStruct()
	}
	if c.Sync != nil {
		doc.Sync = connectionSyncKeys.canonical(c.Sync).asStruct()
	}
	var b bytes.Buffer
	enc := toml.NewEncoder(&b)
	enc.Indent = ""
	if err := enc.Encode(doc); err != nil {
		panic("encoding the canonical configuration: " + err.Error()) // all of its types are encodable
	}
	return b.String()
}

// asStruct returns a struct with the keys in their canonical order.
func (b canonicalBlock) asStruct() any {
	fields := make([]reflect.StructField, 0, len(b.keys))
	values := make([]any, 0, len(b.keys))
	for i, k := range b.keys {
		value := b.values[i]
		if k.traits.has(omitEmpty) && empty(value) {
			continue
		}
		switch inner := value.(type) {
		case canonicalBlock:
			value = inner.asStruct()
		case []canonicalBlock:
			value = asStructs(inner)
		}
		fields = append(fields, reflect.StructField{
			Name: k.digestName(),
			Type: reflect.TypeOf(value),
			Tag:  reflect.StructTag(`toml:"` + k.name + `"`),
		})
		values = append(values, value)
	}
	out := reflect.New(reflect.StructOf(fields)).Elem()
	for i, value := range values {
		out.Field(i).Set(reflect.ValueOf(value))
	}
	return out.Interface()
}

func asStructs(blocks []canonicalBlock) []any {
	if len(blocks) == 0 {
		return nil
	}
	all := make([]any, len(blocks))
	for i, b := range blocks {
		all[i] = b.asStruct()
	}
	return all
}
