package config

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// Digest returns the SHA-256, in hexadecimal, of the canonical configuration. Directors use it to compare their
// configurations. The first call computes it. Load does not, because a reload need not wait for the digest.
func (c *Config) Digest() string {
	if c.digest == nil {
		return c.makeDigest()
	}
	return c.digest()
}

// makeDigest combines the digest of everything but the services with the digest of each service, in
// the order of their names. Other releases compute the same value, so it must not change.
func (c *Config) makeDigest() string {
	head := sumOf(c.canonicalHead())
	h := sha256.New()
	h.Write(head[:])
	for _, s := range sortedBy(c.Services, func(s Service) string { return s.Name }) {
		sum := sumOf(serviceKeys.canonical(&s))
		h.Write(sum[:])
	}
	return hex.EncodeToString(h.Sum(nil))
}

// sumOf hashes a canonical value. It uses JSON, which sorts map keys as TOML does, but is much faster to encode.
func sumOf(canonical any) [sha256.Size]byte {
	text, err := json.Marshal(canonical)
	if err != nil {
		panic("encoding the canonical configuration: " + err.Error()) // all of its types are encodable
	}
	return sha256.Sum256(text)
}

// canonicalConfig is the part of a configuration that all directors share, with all defaults and
// sorted blocks and lists. It omits what may differ between nodes: [node], [api] and the result of a
// template for an interface. The digest is computed from it.
type canonicalConfig struct {
	VRRP, Groups, Services []canonicalBlock
	Sync                   any
	IPVS                   any
}

// canonicalHead returns the canonical form without the services.
func (c *Config) canonicalHead() canonicalConfig {
	doc := canonicalConfig{
		VRRP:   canonicalBlocks(vrrpKeys, c.VRRP, func(v VRRP) string { return v.Name }),
		Groups: canonicalBlocks(syncGroupKeys, c.SyncGroups, func(g SyncGroup) string { return g.Name }),
	}
	if c.Sync != nil {
		doc.Sync = connectionSyncKeys.canonical(c.Sync)
	}
	if t := c.Timeouts; t != (Timeouts{}) {
		doc.IPVS = struct {
			Timeouts map[string]string `toml:"timeouts"`
		}{map[string]string{"tcp": safetext.Duration(t.TCP), "tcp_fin": safetext.Duration(t.TCPFin), "udp": safetext.Duration(t.UDP)}}
	}
	return doc
}

// canonicalBlocks returns the canonical form of blocks, in the order of their names.
func canonicalBlocks[T any](s *section, blocks []T, name func(T) string) []canonicalBlock {
	return each(sortedBy(blocks, name), func(block T) canonicalBlock { return s.canonical(&block) })
}

// sortedBy returns a copy of values, sorted by the string that the function text returns for each element.
func sortedBy[T any](values []T, text func(T) string) []T {
	return slices.SortedFunc(slices.Values(values), func(a, b T) int { return strings.Compare(text(a), text(b)) })
}

// withoutEmpty removes the keys with empty values from a canonical table, and returns it.
func withoutEmpty(table map[string]any) map[string]any {
	maps.DeleteFunc(table, func(_ string, value any) bool { return empty(value) })
	return table
}

// plainTexts returns all fields of each value as text, sorted.
func plainTexts[T any](values []T) []string {
	texts := each(values, func(v T) string { return fmt.Sprintf("%+v", v) })
	slices.Sort(texts)
	return texts
}

// sortedText sorts values with the function compare and returns them as strings. It never returns nil, because nil and
// an empty list have different digests.
func sortedText[T fmt.Stringer](values []T, compare func(a, b T) int) []string {
	return append([]string{}, each(slices.SortedFunc(slices.Values(values), compare), T.String)...)
}

// Different returns the services that differ between two configurations. The result was lists them as they are in old,
// and the result now lists them as they are in next, each in configuration order. Services are matched by name, so one
// that has changed is in both lists.
func Different(old, next *Config) (was, now []Service) {
	unmatched := make(map[string]*Service, len(old.Services))
	for i := range old.Services {
		unmatched[old.Services[i].Name] = &old.Services[i]
	}
	for i := range next.Services {
		if s := &next.Services[i]; reflect.DeepEqual(unmatched[s.Name], s) {
			delete(unmatched, s.Name)
		} else {
			now = append(now, *s)
		}
	}
	return only(old.Services, func(s Service) bool { return unmatched[s.Name] != nil }), now
}
