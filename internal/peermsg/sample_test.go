package peermsg

import (
	"math"
	"net/netip"
	"slices"
	"testing"
)

func TestSampleDependsOnlyOnTheConnections(t *testing.T) {
	client, virtual := netip.MustParseAddr("192.0.2.50"), netip.MustParseAddrPort("192.0.2.100:80")
	var up, down Sample
	for port := range uint16(1000) {
		up = up.With(netip.AddrPortFrom(client, port), virtual)
		down = down.With(netip.AddrPortFrom(client, 999-port), virtual)
	}
	if len(up) != SampleSize || !slices.Equal(up, down) {
		t.Fatalf("the samples are %v and %v, want two equal and full ones", up, down)
	}
	if up.Lacks(up[0]) || !up.Lacks(up[0]+1) {
		t.Error("the sample is wrong about a hash in its range")
	}
	if up.Lacks(math.MaxUint32) || !up[:1].Lacks(math.MaxUint32) {
		t.Error("only a sample that is not full knows about hashes beyond its range")
	}
}
