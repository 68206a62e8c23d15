package ipvsnl

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"strings"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// ReadSyncBacklog reads how much data waits in the sockets of the synchronization daemons on a port, in the network
// namespace of the calling thread. It uses the list of UDP sockets, because the kernel does not count the messages.
func ReadSyncBacklog(port uint16) (ipvsctl.SyncBacklog, error) {
	const sockets = "/proc/thread-self/net/udp"
	f, err := os.Open(sockets)
	if err != nil {
		return ipvsctl.SyncBacklog{}, fmt.Errorf("reading the list of udp sockets: %w", err)
	}
	defer func() { _ = f.Close() }()
	return syncBacklog(f, port)
}

// syncBacklog parses a list of sockets in the format of proc(5), and sums up the sockets whose local or remote port is
// the given one.
func syncBacklog(r io.Reader, port uint16) (ipvsctl.SyncBacklog, error) {
	const (
		localColumn  = 1
		remoteColumn = 2
		queuesColumn = 4 // tx_queue:rx_queue
		dropsColumn  = 12
	)
	var sum ipvsctl.SyncBacklog
	suffix := fmt.Sprintf(":%04X", port)
	lines := bufio.NewScanner(r)
	lines.Scan() // skip the heading
	for lines.Scan() {
		words := strings.Fields(lines.Text())
		if len(words) <= dropsColumn {
			return sum, fmt.Errorf("reading the list of udp sockets: unexpected line %q", lines.Text())
		}
		usesPort := strings.HasSuffix(words[localColumn], suffix) || strings.HasSuffix(words[remoteColumn], suffix)
		if !usesPort {
			continue
		}
		var unsent, unread, lost uint64
		counters := words[queuesColumn] + " " + words[dropsColumn]
		if _, err := fmt.Sscanf(counters, "%x:%x %d\n", &unsent, &unread, &lost); err != nil {
			return sum, fmt.Errorf("reading the list of udp sockets: %w", err)
		}
		sum.Unsent += unsent
		sum.Unread += unread
		sum.Lost += lost
		sum.Sockets++
	}
	return sum, lines.Err()
}
