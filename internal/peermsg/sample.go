package peermsg

import (
	"hash/crc32"
	"net/netip"
	"slices"
)

// SampleSize is the length of a full Sample.
const SampleSize = 32

// Sample has the lowest hashes of the established TCP connections in a table of IPVS, in ascending order. So two nodes
// with the same connections choose the same ones.
type Sample []uint32

// With returns the sample after a further connection. It may change s.
func (s Sample) With(client, virtual netip.AddrPort) Sample {
	ends := virtual.AppendTo(client.AppendTo(nil))
	hash := crc32.ChecksumIEEE(ends)
	at, _ := slices.BinarySearch(s, hash)
	return atMost(slices.Insert(s, at, hash), SampleSize)
}

// Has reports whether the table is sure to have the connection with a hash.
func (s Sample) Has(hash uint32) bool { return slices.Contains(s, hash) }

// Lacks reports whether the table is sure to lack it. That needs a sample of the whole table.
func (s Sample) Lacks(hash uint32) bool {
	covered := len(s) < SampleSize || hash < s[len(s)-1]
	return covered && !s.Has(hash)
}
