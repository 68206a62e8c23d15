package ipvsbench

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"
)

const (
	// peakTime is how long the clients of a scene run.
	peakTime = 75 * time.Second
	// peakPatience is how long a client waits for an answer.
	peakPatience = 10 * time.Second
	// lastingClients is the number of connections that stay open throughout.
	lastingClients = 12
)

func (s *peakSite) dial(port int) (conn net.Conn, err error) {
	s.clients.Do(s, func() {
		dialer := net.Dialer{Timeout: peakPatience, KeepAlive: -1}
		conn, err = dialer.Dial("tcp", fmt.Sprint(virtual.Addr(), ":", port))
	})
	return conn, err
}

// ask sends a request, whose answer has no body.
func ask(conn net.Conn, path string, deadline time.Time) error {
	if err := conn.SetDeadline(deadline); err != nil {
		return err
	}
	if _, err := fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: web\r\n\r\n", path); err != nil {
		return err
	}
	_, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return err
}

// visit opens a connection for one request.
func (s *peakSite) visit(port int) error {
	deadline := time.Now().Add(peakPatience)
	conn, err := s.dial(port)
	if err != nil {
		return err
	}
	defer conn.Close()
	return ask(conn, "/work", deadline)
}

// stay uses one connection every five seconds until a time. It waits for as long as TCP does.
func (s *peakSite) stay(port int, until time.Time) error {
	conn, err := s.dial(port)
	if err != nil {
		return err
	}
	defer conn.Close()
	for err == nil && time.Now().Before(until) {
		err = ask(conn, "/", until.Add(peakPatience))
		letRun(5 * time.Second)
	}
	return err
}

// runClients plays a scene, and returns how many new connections have failed, and how many lasting ones were lost.
func (s *peakSite) runClients(port int, scene func()) (failed, lost int64) {
	var clients sync.WaitGroup
	var failures, losses atomic.Int64
	start := func(errors *atomic.Int64, client func() error) {
		clients.Go(func() {
			if client() != nil {
				errors.Add(1)
			}
		})
	}
	end := time.Now().Add(peakTime)
	for range lastingClients {
		start(&losses, func() error { return s.stay(port+lastingOffset, end) })
		letRun(100 * time.Millisecond)
	}
	time.AfterFunc(2*time.Second, scene)
	period := time.Second / time.Duration(2*s.size)
	ticker := time.NewTicker(period)
	defer ticker.Stop()
	for range peakTime / period {
		start(&failures, func() error { return s.visit(port) })
		<-ticker.C
	}
	clients.Wait()
	return failures.Load(), losses.Load()
}
