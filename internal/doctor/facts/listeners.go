package facts

import (
	"bufio"
	"context"
	"encoding/binary"
	"encoding/hex"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"os"
	"slices"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
)

// waitingState maps a protocol to the state code that its server sockets have in /proc/net: listening for TCP, and
// unconnected for UDP.
var waitingState = map[string]string{"tcp": "0A", "udp": "07"}

// Column indexes in /proc/net/tcp and /proc/net/udp.
const (
	addressColumn = 1
	stateColumn   = 3
	inodeColumn   = 9
)

// readListeners fills h.Listeners with the listening sockets of the given protocols ("tcp" or "udp").
func (h *Host) readListeners(protocols ...string) error {
	all := []Listener{} // not nil, which would mean unknown
	for _, protocol := range protocols {
		sockets, err := waitingSockets(protocol)
		if err != nil {
			return err
		}
		for _, s := range sockets {
			all = append(all, Listener{Protocol: protocol, At: s.at, OnlyIPv6: s.onlyIPv6})
		}
	}
	h.Listeners = slices.Compact(all)
	return nil
}

// waitingSockets returns the listening TCP sockets or the unconnected UDP sockets in the calling thread's network
// namespace, sorted by address.
func waitingSockets(protocol string) (all []socket, err error) {
	if protocol == "tcp" {
		all, err = listeningTCP()
	}
	if protocol != "tcp" || err != nil { // fall back to /proc, since the kernel may lack tcp_diag
		all, err = socketsInProc(protocol)
	}
	slices.SortFunc(all, func(a, b socket) int { return a.at.Compare(b.at) })
	return all, err
}

func socketsInProc(protocol string) ([]socket, error) {
	var all []socket
	for _, family := range []string{"", "6"} {
		data, err := readWaiting("/proc/thread-self/net/"+protocol+family, protocol)
		if err != nil && !errors.Is(err, fs.ErrNotExist) { // a kernel without IPv6 lacks the file
			return nil, err
		}
		found, err := parseSockets(protocol, data)
		if err != nil {
			return nil, fmt.Errorf("/proc/net/%s%s: %w", protocol, family, err)
		}
		all = append(all, found...)
	}
	return all, nil
}

// readWaiting returns the text of a socket table in /proc/net, without its header line. For TCP, it stops after the
// listening sockets, which the kernel lists first, because a proxy may have millions of connections after them.
func readWaiting(path, protocol string) (string, error) {
	file, err := os.Open(path)
	if err != nil {
		return "", err
	}
	defer func() { _ = file.Close() }()
	var table strings.Builder
	lines := bufio.NewScanner(file)
	lines.Scan() // the headings
	for lines.Scan() {
		fields := strings.Fields(lines.Text())
		connected := len(fields) > stateColumn && fields[stateColumn] != waitingState[protocol]
		if protocol == "tcp" && connected {
			break
		}
		table.WriteString(lines.Text() + "\n")
	}
	return table.String(), lines.Err()
}

// socket is a listening TCP socket or an unconnected UDP socket. Its inode is empty if /proc/net doesn't show one.
type socket struct {
	at       netip.AddrPort
	inode    string
	onlyIPv6 bool
}

// parseSockets returns the listening or unconnected sockets in a table in the format of /proc/net/tcp. After an
// optional header, each line is "sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout
// inode ...".
func parseSockets(protocol, table string) ([]socket, error) {
	var found []socket
	for line := range strings.Lines(table) {
		fields := strings.Fields(line)
		waiting := len(fields) > stateColumn && fields[stateColumn] == waitingState[protocol]
		if !waiting { // the headings have no state
			continue
		}
		at, err := parseSocketAddress(fields[addressColumn])
		if err != nil {
			return nil, err
		}
		s := socket{at: at}
		if len(fields) > inodeColumn {
			s.inode = fields[inodeColumn]
		}
		found = append(found, s)
	}
	return found, nil
}

// parseSocketAddress parses a hexadecimal ADDRESS:PORT from /proc/net, where the address is written as 32-bit words in
// host byte order.
func parseSocketAddress(text string) (netip.AddrPort, error) {
	address, port, _ := strings.Cut(text, ":")
	words, err := hex.DecodeString(address)
	number, portErr := strconv.ParseUint(port, 16, 16)
	validSize := len(words) == net.IPv4len || len(words) == net.IPv6len
	if err != nil || portErr != nil || !validSize {
		return netip.AddrPort{}, fmt.Errorf("%q is not a socket address", text)
	}
	for i := 0; i < len(words); i += 4 { // from host to network byte order
		word := binary.NativeEndian.Uint32(words[i:])
		binary.BigEndian.PutUint32(words[i:], word)
	}
	addr, _ := netip.AddrFromSlice(words)
	return netip.AddrPortFrom(addr.Unmap(), uint16(number)), nil
}

// listeningTCP gets the listening TCP sockets over netlink. That's cheaper than reading /proc/net/tcp, which also makes
// the kernel walk its connection table, whose size grows with the host's memory.
func listeningTCP() ([]socket, error) {
	return nldump.TCPSockets(context.Background(), nldump.Listening, func(s nldump.Socket) (socket, bool) {
		inode := strconv.FormatUint(uint64(s.Inode), 10)
		return socket{at: s.Local, inode: inode, onlyIPv6: s.OnlyIPv6 && s.Local.Addr().IsUnspecified()}, true
	})
}
