package testenv

import (
	"errors"
	"io"
	"net"
	"time"
)

// ServeEcho sends back whatever a client sends, until the listener is closed.
func ServeEcho(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return
		}
		go func() {
			defer conn.Close()
			_, _ = io.Copy(conn, conn) // the client notices an error
		}()
	}
}

// ServeDatagramEcho sends each datagram back to its sender, until conn is closed.
func ServeDatagramEcho(conn net.PacketConn) {
	buffer := make([]byte, 1<<16)
	for {
		n, from, err := conn.ReadFrom(buffer)
		if err != nil {
			return
		}
		_, _ = conn.WriteTo(buffer[:n], from)
	}
}

// Echo sends size bytes and waits for them to come back.
func Echo(conn net.Conn, size int, timeout time.Duration) error {
	data := make([]byte, size)
	errDeadline := conn.SetDeadline(time.Now().Add(timeout))
	_, errWrite := conn.Write(data)
	_, errRead := io.ReadFull(conn, data)
	return errors.Join(errDeadline, errWrite, errRead)
}
