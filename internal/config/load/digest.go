package load

import (
	"crypto/sha256"
	"encoding/hex"
	"encoding/json"
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Digest combines the digest of everything but the services with the digest of each service, in
// the order of their names. Other releases compute the same value, so it must not change.
func Digest(c *config.Config) string {
	head := sumOf(canonicalHead(c))
	h := sha256.New()
	h.Write(head[:])
	for _, s := range sortedBy(c.Services, func(s config.Service) string { return s.Name }) {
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
func canonicalHead(c *config.Config) canonicalConfig {
	doc := canonicalConfig{
		VRRP:   canonicalBlocks(vrrpKeys, c.VRRP, func(v config.VRRP) string { return v.Name }),
		Groups: canonicalBlocks(syncGroupKeys, c.SyncGroups, func(g config.SyncGroup) string { return g.Name }),
	}
	if c.Sync != nil {
		doc.Sync = connectionSyncKeys.canonical(c.Sync)
	}
	if t := c.Timeouts; t != (config.Timeouts{}) {
		doc.IPVS = struct {
			Timeouts map[string]string `toml:"timeouts"`
		}{map[string]string{"tcp": safetext.Duration(t.TCP), "tcp_fin": safetext.Duration(t.TCPFin), "udp": safetext.Duration(t.UDP)}}
	}
	return doc
}

// canonicalBlocks returns the canonical form of blocks, in the order of their names.
func canonicalBlocks[T any](s *section, blocks []T, name func(T) string) []canonicalBlock {
	return slicesx.Map(sortedBy(blocks, name), func(block T) canonicalBlock { return s.canonical(&block) })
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
	texts := slicesx.Map(values, func(v T) string { return fmt.Sprintf("%+v", v) })
	slices.Sort(texts)
	return texts
}

// sortedText sorts values with the function compare and returns them as strings. It never returns nil, because nil and
// an empty list have different digests.
func sortedText[T fmt.Stringer](values []T, compare func(a, b T) int) []string {
	return append([]string{}, slicesx.Map(slices.SortedFunc(slices.Values(values), compare), T.String)...)
}
