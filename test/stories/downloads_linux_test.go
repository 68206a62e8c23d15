package stories

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Downloads are connections of the client on which real servers send data until the test ends. The methods are
// safe for concurrent use.
type Downloads struct{ all []*download }

// downloadState is the state of a connection to a streaming service.
type downloadState struct {
	Source netip.AddrPort
	Server string // empty until the first data arrives
	Bytes  int64
	// Silence is the longest time without data.
	Silence time.Duration
	// Broken is the reason why the connection ended. It is empty while the connection is open.
	Broken string
}

type download struct {
	mu    sync.Mutex
	state downloadState
	last  time.Time // when the latest read returned; at first, when the connection was opened
}

// startDownloads opens count connections in each IP family to the first streaming service.
func startDownloads(ctx context.Context, t *testing.T, c *lab.Cluster, count int) (*Downloads, error) {
	service, ok := slicesx.Find(c.Spec.Services, func(service lab.Service) bool { return service.Stream })
	if !ok || count < 1 {
		return nil, errors.New("downloads need a service with stream = true, and a count of at least 1")
	}
	var all []*download
	for _, f := range c.Spec.Families() {
		target := f.VIPPort(service.Port)
		sources := f.ClientSources()
		for n := range count {
			source := sources[n%len(sources)]
			conn, err := dialFromClient(ctx, c, source, target)
			if err != nil {
				return nil, fmt.Errorf("starting a download: %w", err)
			}
			t.Cleanup(func() { _ = conn.Close() })
			local := conn.LocalAddr().(*net.TCPAddr)
			d := &download{state: downloadState{Source: local.AddrPort()}, last: time.Now()}
			all = append(all, d)
			go d.read(conn)
		}
	}
	return &Downloads{all: all}, nil
}

// dialFromClient opens a TCP connection from one of the client's addresses.
func dialFromClient(ctx context.Context, c *lab.Cluster, source netip.Addr, target netip.AddrPort) (net.Conn, error) {
	local := &net.TCPAddr{IP: source.AsSlice()}
	dialer := net.Dialer{LocalAddr: local, Timeout: lab.ConnectTimeout}
	var conn net.Conn
	err := c.Node(lab.Client).Do(func() (err error) {
		conn, err = dialer.DialContext(ctx, "tcp", target.String())
		return err
	})
	return conn, err
}

// read updates the state until the connection breaks. The first line of the data is the server's name.
func (d *download) read(conn net.Conn) {
	r := bufio.NewReader(conn)
	buffer := make([]byte, 2048)
	name, err := r.ReadString('\n')
	for err == nil {
		var n int
		n, err = r.Read(buffer)
		d.mu.Lock()
		d.state.Server = strings.TrimSuffix(name, "\n")
		d.state.Bytes += int64(n)
		d.state.Silence = max(d.state.Silence, time.Since(d.last))
		d.last = time.Now()
		d.mu.Unlock()
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.state.Broken = err.Error()
}

// State returns the state of each connection.
func (d *Downloads) State() []downloadState {
	return slicesx.Map(d.all, func(one *download) downloadState {
		one.mu.Lock()
		defer one.mu.Unlock()
		state := one.state
		if state.Broken == "" {
			state.Silence = max(state.Silence, time.Since(one.last))
		}
		return state
	})
}

// GoOn waits until each connection has received more data. It returns an error as soon as a connection is broken.
func (d *Downloads) GoOn(ctx context.Context) error {
	before := d.State()
	var broken error
	err := lab.Await(ctx, "data on each download", func(context.Context) (waiting error) {
		for i, one := range d.State() {
			if one.Broken != "" {
				broken = fmt.Errorf("the download by %s from %q broke after %d bytes: %s",
					one.Source, one.Server, one.Bytes, one.Broken)
				return nil // stop waiting
			}
			if one.Bytes == before[i].Bytes {
				waiting = fmt.Errorf("%s has received %d bytes", one.Source, one.Bytes)
			}
		}
		return waiting
	})
	return errors.Join(err, broken)
}
