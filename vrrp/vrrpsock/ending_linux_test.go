package vrrpsock_test

import (
	"bytes"
	"os"
	"testing"
)

// A process with a packet socket ends only when the kernel has closed the socket. That
// takes a grace period of RCU, which is longer than the shortest interval.
func TestNoPacketSocketDelaysTheEndOfTheProcess(t *testing.T) {
	h := newSegment(t).addHost("a", alpha, alpha6)
	h.mustOpen()
	h.mustOpen6()
	h.ns.Do(t, func() {
		text, err := os.ReadFile("/proc/thread-self/net/packet")
		h.must(err)
		const headingLines = 1
		sockets := bytes.Count(text, []byte("\n")) - headingLines
		if sockets != 0 {
			t.Errorf("%d packet sockets, want none", sockets)
		}
	})
}
