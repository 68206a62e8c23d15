package ipvsnl

import (
	"bufio"
	"cmp"
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/netip"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// connTable is the file that lists the IPVS connections in the calling thread's network namespace, with the origin of
// each entry. The kernel offers no other interface for this table.
const connTable = "/proc/thread-self/net/ip_vs_conn_sync"

// Connections calls fn with each entry of the connection table of the calling thread's network namespace, until fn
// returns false or ctx ends. Set a time limit: reading a million connections takes minutes, because the kernel
// searches its table from the beginning for each page of text. Connections that open or close in the meantime may be
// missing or appear twice.
func Connections(ctx context.Context, fn func(ipvsctl.Connection) bool) error {
	read := func(r io.Reader) error { return readConnections(ctx, r, fn) }
	return readText(connTable, "the connection table", read)
}

// readText opens an IPVS file in /proc and passes it to the function read. The file is missing until the module is
// loaded.
func readText(path, what string, read func(io.Reader) error) error {
	f, err := os.Open(path)
	if err == nil {
		defer func() { _ = f.Close() }()
		err = read(f)
	}
	if errors.Is(err, fs.ErrNotExist) {
		err = ipvsctl.ErrUnavailable
	}
	if err != nil {
		return fmt.Errorf("reading %s: %w", what, err)
	}
	return nil
}

func readConnections(ctx context.Context, r io.Reader, fn func(ipvsctl.Connection) bool) error {
	lines := bufio.NewScanner(r)
	lines.Scan() // the heading
	for lines.Scan() {
		if err := ctx.Err(); err != nil {
			return err
		}
		c, err := parseConnection(lines.Text())
		if err != nil {
			return err
		}
		if !fn(c) {
			return nil
		}
	}
	return lines.Err()
}

// The columns of the connection table.
const (
	protocolColumn = 0
	clientColumn   = 1 // the first of three pairs of address and port
	stateColumn    = 7
	originColumn   = 8
	expiresColumn  = 9
)

var protocolNames = map[string]ipvsctl.Protocol{"TCP": ipvsctl.TCP, "UDP": ipvsctl.UDP, "SCTP": ipvsctl.SCTP}

// parseConnection reads a line such as
//
//	TCP C6336402 9C40 C0000264 0050 C000020B 0050 ESTABLISHED LOCAL      899
func parseConnection(line string) (ipvsctl.Connection, error) {
	var c ipvsctl.Connection
	var words [expiresColumn + 1]string // a large table has too many lines to allocate for each
	rest := line
	for i := range words {
		words[i], rest, _ = strings.Cut(strings.TrimLeft(rest, " "), " ")
		if words[i] == "" {
			return c, fmt.Errorf("%q has %d words instead of 10", line, i)
		}
	}
	c.Protocol = protocolNames[words[protocolColumn]] // zero for a template by firewall mark
	for i, to := range []*netip.AddrPort{&c.Client, &c.Virtual, &c.Dest} {
		column := clientColumn + 2*i
		address, addressErr := hexAddress(words[column])
		port, portErr := strconv.ParseUint(words[column+1], 16, 16)
		if err := cmp.Or(addressErr, portErr); err != nil {
			return c, fmt.Errorf("%q: %w", line, err)
		}
		*to = netip.AddrPortFrom(address, uint16(port))
	}
	seconds, err := strconv.ParseUint(words[expiresColumn], 10, 32)
	if err != nil {
		return c, fmt.Errorf("%q: %w", line, err)
	}
	c.State = words[stateColumn]
	c.Learned = words[originColumn] == "SYNC"
	c.Expires = time.Duration(seconds) * time.Second
	return c, nil
}

// hexAddress reads eight digits for IPv4 and the long form for IPv6.
func hexAddress(s string) (netip.Addr, error) {
	if strings.Contains(s, ":") {
		a, err := netip.ParseAddr(s)
		return a.WithZone(""), err
	}
	n, err := strconv.ParseUint(s, 16, 32)
	if err != nil {
		return netip.Addr{}, err
	}
	var v4 [4]byte
	binary.BigEndian.PutUint32(v4[:], uint32(n))
	return netip.AddrFrom4(v4), nil
}
