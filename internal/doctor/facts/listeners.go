package facts

import (
	"bufio"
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
)

// waitingState maps a protocol to the state that its waiting sockets show in /proc/net: listening for TCP, and
// unconnected for UDP.
var waitingState = map[string]string{"tcp": "0A", "udp": "07"}

// The columns of a table of sockets in /proc/net.
const (
	addressColumn = 1
	stateColumn   = 3
	inodeColumn   = 9
)

// readListeners lists the sockets that wait for connections or datagrams.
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

// waitingSockets reads the sockets of a protocol in the thread's network namespace, sorted by address.
func waitingSockets(protocol string) (all []socket, err error) {
	if protocol == "tcp" {
		all, err = listeningTCP()
	}
	if protocol != "tcp" || err != nil { // the kernel may lack the module tcp_diag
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

// readWaiting reads a table of sockets. The kernel lists the listening TCP sockets first, so readWaiting omits the
// connections that follow, of which a proxy may have millions.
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

// socket is a waiting socket. Its inode is empty if the table does not show it.
type socket struct {
	at       netip.AddrPort
	inode    string
	onlyIPv6 bool
}

// parseSockets reads the format of /proc/net/tcp: a line of headings, then
// "sl local_address rem_address st tx_queue:rx_queue tr:tm->when retrnsmt uid timeout inode ...".
// Addresses are written as 32-bit words in host byte order.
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
