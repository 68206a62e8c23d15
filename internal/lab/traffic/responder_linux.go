package traffic

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"time"

	"github.com/vishvananda/netns"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// Responder answers with the name of its server.
type Responder struct {
	ctx  context.Context // ends with Close
	end  context.CancelFunc
	work sync.WaitGroup
}

// Serve starts a responder.
func Serve(cfg ServerConfig) (*Responder, error) {
	r := &Responder{}
	r.ctx, r.end = context.WithCancel(context.Background())
	err := inNamespace(cfg.Namespace, func() (err error) {
		for _, port := range cfg.Ports {
			err = errors.Join(err, r.answerUDP(cfg, port))
			if !slices.Contains(cfg.Streams, port) {
				err = errors.Join(err, r.answerTCP(cfg, port, greet))
			}
		}
		for _, port := range cfg.Streams {
			streamErr := r.answerTCP(cfg, port, trickle)
			err = errors.Join(err, streamErr)
		}
		return err
	})
	if err != nil {
		r.Close()
		return nil, fmt.Errorf("starting %s: %w", cfg.Name, err)
	}
	return r, nil
}

// Close closes all ports and connections of the server before it returns.
func (r *Responder) Close() {
	r.end()
	r.work.Wait()
}

// answerUDP answers requests to a port.
func (r *Responder) answerUDP(cfg ServerConfig, port uint16) error {
	file, err := listenUDP(cfg, port)
	if err != nil {
		return fmt.Errorf("opening UDP port %d: %w", port, err)
	}
	r.work.Go(func() {
		defer file.Close()
		fd := int(file.Fd())
		// Shutdown wakes the blocked thread, although it returns ENOTCONN for a datagram socket.
		stop := context.AfterFunc(r.ctx, func() { _ = unix.Shutdown(fd, unix.SHUT_RDWR) })
		defer stop()
		echo(fd, cfg.Name)
	})
	return nil
}

// listenUDP opens a blocking socket: the poller of the runtime would need several wake-ups for each request.
func listenUDP(cfg ServerConfig, port uint16) (*os.File, error) {
	family := unix.AF_INET
	level := unix.SOL_IP
	option := unix.IP_PKTINFO
	var at unix.Sockaddr = &unix.SockaddrInet4{Port: int(port)}
	if cfg.IPv6 { // an IPv6 socket receives IPv4 too
		family = unix.AF_INET6
		level = unix.SOL_IPV6
		option = unix.IPV6_RECVPKTINFO
		at = &unix.SockaddrInet6{Port: int(port)}
	}
	fd, err := unix.Socket(family, unix.SOCK_DGRAM|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	err = errors.Join(
		unix.SetsockoptInt(fd, level, option, 1),
		unix.SetsockoptInt(fd, unix.SOL_SOCKET, unix.SO_RCVBUFFORCE, receiveBufferSize),
		unix.Bind(fd, at),
	)
	if err != nil {
		return nil, errors.Join(err, unix.Close(fd))
	}
	return os.NewFile(uintptr(fd), "udp"), nil
}

// answerTCP calls answer for each connection to a port.
func (r *Responder) answerTCP(cfg ServerConfig, port uint16, answer func(net.Conn, string)) error {
	var options net.ListenConfig
	options.SetMultipathTCP(false)
	network := "tcp4"
	if cfg.IPv6 {
		network = "tcp"
	}
	listener, err := options.Listen(r.ctx, network, fmt.Sprintf(":%d", port))
	if err != nil {
		return err
	}
	context.AfterFunc(r.ctx, func() { _ = listener.Close() })
	r.work.Go(func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			r.work.Go(func() {
				stop := context.AfterFunc(r.ctx, func() { _ = conn.Close() })
				defer stop()
				answer(conn, cfg.Name)
				_ = conn.Close()
			})
		}
	})
	return nil
}

// inNamespace runs fn on a thread in the network namespace with this path.
func inNamespace(namespace string, fn func() error) (err error) {
	osthread.Do(func() {
		var ns netns.NsHandle
		ns, err = netns.GetFromPath(namespace)
		if err != nil {
			return
		}
		enterErr := netns.Set(ns)
		err = errors.Join(enterErr, ns.Close())
		if err == nil {
			err = fn()
		}
	})
	return err
}

// echo answers each request with the name, from the address that the request was sent to. It returns when the socket
// is shut down or fails. The client then notices the missing answers.
func echo(fd int, name string) {
	buffer := make([]byte, 2048)
	control := make([]byte, 256)
	for {
		n, controlLength, _, from, err := unix.Recvmsg(fd, buffer, control, 0)
		if errors.Is(err, unix.EINTR) {
			continue
		}
		shutDown := from == nil
		if err != nil || shutDown {
			return
		}
		local := replySource(control[:controlLength])
		isRequest := string(buffer[:n]) == request
		if !isRequest || local == nil {
			continue
		}
		// The client counts an answer that cannot be sent as lost.
		_ = unix.Sendmsg(fd, []byte(name), local, from, 0)
	}
}

// replySource returns the control message that sends an answer from the address that the request was sent to, or nil
// if that address is unknown.
func replySource(control []byte) []byte {
	messages, _ := unix.ParseSocketControlMessage(control) // there are none after an error
	for _, m := range messages {
		isInfo4 := m.Header.Level == unix.SOL_IP && m.Header.Type == unix.IP_PKTINFO
		isInfo6 := m.Header.Level == unix.SOL_IPV6 && m.Header.Type == unix.IPV6_PKTINFO
		switch {
		// struct in_pktinfo: interface, local address, destination of the header.
		case isInfo4 && len(m.Data) >= unix.SizeofInet4Pktinfo:
			destination := [4]byte(m.Data[8:12])
			return unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: destination})
		// struct in6_pktinfo: destination of the header, interface.
		case isInfo6 && len(m.Data) >= unix.SizeofInet6Pktinfo:
			destination := [16]byte(m.Data[:16])
			return unix.PktInfo6(&unix.Inet6Pktinfo{Addr: destination})
		}
	}
	return nil
}

// greet sends the name.
func greet(conn net.Conn, name string) { _, _ = io.WriteString(conn, name+"\n") }

// trickle sends the name, and then data until the connection ends.
func trickle(conn net.Conn, name string) {
	chunk := bytes.Repeat([]byte{'.'}, 512)
	_, err := io.WriteString(conn, name+"\n")
	for err == nil {
		time.Sleep(100 * time.Millisecond)
		_, err = conn.Write(chunk)
	}
}

// receiveBufferSize is the size of a receive buffer. A packet takes a few hundred bytes of the buffer, so a thread
// that is delayed for seconds loses nothing. Higher priority for the thread would only delay the cluster on a machine
// that is too slow.
const receiveBufferSize = 4 << 20
