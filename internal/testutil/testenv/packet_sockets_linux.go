package testenv

import (
	"os"
	"strings"
	"testing"
)

// IPPacketSockets counts the packet sockets to which the kernel passes IP packets, in the network namespace of this
// thread. Each of them slows down forwarding, whatever its filter is.
func IPPacketSockets(tb testing.TB) (count int) {
	tb.Helper()
	text, err := os.ReadFile("/proc/thread-self/net/packet")
	Must(tb, err)
	const protocolColumn = 3
	const all, ipv4, ipv6 = "0003", "0800", "86dd"
	for line := range strings.Lines(string(text)) {
		switch strings.Fields(line)[protocolColumn] {
		case all, ipv4, ipv6:
			count++
		}
	}
	return count
}
