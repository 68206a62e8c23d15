package trace

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"net"
	"net/netip"
	"sync"
	"time"

	"github.com/mdlayher/packet"
	"golang.org/x/sync/errgroup"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
)

// Capture calls sink for every frame that matches w, in both directions, until ctx is done or sink returns false. Calls
// to sink never overlap. It calls ready once it's capturing on all the interfaces, and uses names to label MAC
// addresses. It needs CAP_NET_RAW.
func Capture(ctx context.Context, w Watch, names *doctor.Directory, ready func(), sink func(Frame) bool) error {
	conns := make(map[*net.Interface]*packet.Conn)
	for _, name := range w.Interfaces {
		conn, ifi, err := openCapture(name, w.Client.Addr(), w.Source)
		if err != nil {
			return fmt.Errorf("capturing on %s: %w", name, err)
		}
		defer func() { _ = conn.Close() }()
		conns[ifi] = conn
	}
	ready()

	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	all, ctx := errgroup.WithContext(ctx)
	var mu sync.Mutex // serializes the calls to sink
	deliver := func(f Frame, ifi *net.Interface) {
		mu.Lock()
		defer mu.Unlock()
		if ctx.Err() != nil {
			return
		}
		wantsMore := sink(annotate(f, ifi, names))
		if !wantsMore {
			cancel()
		}
	}
	for ifi, conn := range conns {
		context.AfterFunc(ctx, func() { _ = conn.Close() })
		all.Go(func() error {
			buffer := make([]byte, snapLength)
			for {
				n, _, err := conn.ReadFrom(buffer)
				if ctx.Err() != nil {
					return nil
				}
				if err != nil {
					return fmt.Errorf("capturing on %s: %w", ifi.Name, err)
				}
				if f, ok := parseFrame(buffer[:n]); ok && w.belongs(f) {
					deliver(f, ifi)
				}
			}
		})
	}
	return all.Wait()
}

// annotate returns f with the current time, the interface, the direction and the names of the sending and receiving
// hosts filled in.
func annotate(f Frame, ifi *net.Interface, names *doctor.Directory) Frame {
	f.At = time.Now()
	f.Interface = ifi.Name
	f.Out = f.SourceMAC == ifi.HardwareAddr.String()
	if mac, err := net.ParseMAC(f.DestinationMAC); err == nil {
		f.To = names.Name(mac)
	}
	toItself := f.SourceMAC == f.DestinationMAC
	if mac, err := net.ParseMAC(f.SourceMAC); err == nil && !toItself {
		f.From = names.Name(mac)
	}
	return f
}

// openCapture opens a packet socket on the named interface that captures tunnel packets and the frames to or from the
// given addresses.
func openCapture(name string, addresses ...netip.Addr) (*packet.Conn, *net.Interface, error) {
	ifi, err := net.InterfaceByName(name)
	if err != nil {
		return nil, nil, err
	}
	conn, err := rawip.Listen(ifi, packet.Raw, unix.ETH_P_ALL, addressFilter(addresses...))
	if errors.Is(err, fs.ErrPermission) {
		return nil, nil, fmt.Errorf("%w (needs root or the capability CAP_NET_RAW)", err)
	}
	return conn, ifi, err
}
