package api

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// dialAndWrite connects and writes text, which need not be HTTP.
func dialAndWrite(t *testing.T, path, text string) net.Conn {
	t.Helper()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, text)
	if err == nil {
		return conn
	}
	closedByServer := errors.Is(err, net.ErrClosed) || strings.Contains(err.Error(), "broken pipe")
	if !closedByServer {
		t.Fatal(err)
	}
	return conn
}

func TestStuckClientsDoNotBlockOthers(t *testing.T) {
	path, _ := serve(t, nodeBackend("lvs1"))
	tests := map[string]string{
		"silent":           "",
		"stops in a line":  "GET /v1/sta",
		"stops in headers": "GET /v1/status HTTP/1.1\r\nHost: haldir\r\n",
		"stops in a body":  "POST /v1/reload HTTP/1.1\r\nHost: haldir\r\nContent-Length: 1000000\r\n\r\nx",
		"garbage":          "\x00\xff\x16\x03\x01\r\n\r\n",
		"no HTTP":          "hello\r\n\r\n",
		"huge header":      "GET /v1/status HTTP/1.1\r\nHost: haldir\r\nX: " + strings.Repeat("x", 100<<10) + "\r\n\r\n",
	}
	for name, text := range tests {
		for range 5 {
			dialAndWrite(t, path, text)
		}
		ctx, cancel := context.WithTimeout(t.Context(), patience)
		if s, err := NewClient(path).Status(ctx); err != nil || s.Node != "lvs1" {
			t.Errorf("next to a stuck client (%s): Status = %v, %v", name, s.Node, err)
		}
		cancel()
	}
}

func TestClientsAreServedAtTheSameTime(t *testing.T) {
	const clients = 10
	var inside sync.WaitGroup
	inside.Add(clients)
	b := nodeBackend("lvs1")
	b.status = func(context.Context) (Status, error) {
		inside.Done()
		inside.Wait() // until all requests have arrived
		return Status{}, nil
	}
	path, _ := serve(t, b)
	var all sync.WaitGroup
	for range clients {
		all.Go(func() {
			ctx, cancel := context.WithTimeout(context.Background(), patience)
			defer cancel()
			if _, err := NewClient(path).Status(ctx); err != nil {
				t.Error(err)
			}
		})
	}
	all.Wait()
}

// The connection that has been idle longest is closed first.
func TestSilentClientsMakeRoom(t *testing.T) {
	path, _ := serve(t, nodeBackend("lvs1"))
	first := dialAndWrite(t, path, "GET /v1/sta")
	for range 2 * maxClients {
		dialAndWrite(t, path, "")
	}
	s, err := NewClient(path).Status(t.Context())
	if err != nil || s.Node != "lvs1" {
		t.Errorf("Status = %v, %v", s.Node, err)
	}
	if err := first.SetReadDeadline(time.Now().Add(patience)); err != nil {
		t.Fatal(err)
	}
	if _, err := first.Read(make([]byte, 1)); errors.Is(err, os.ErrDeadlineExceeded) {
		t.Error("the first client is still connected")
	}
}

func TestTooManyRequestsAreRefusedAtOnce(t *testing.T) {
	var inside sync.WaitGroup
	inside.Add(MaxRequests)
	release := make(chan struct{})
	b := nodeBackend("lvs1")
	b.status = func(context.Context) (Status, error) {
		inside.Done()
		<-release
		return Status{}, nil
	}
	path, _ := serve(t, b)
	var all sync.WaitGroup
	for range MaxRequests {
		all.Go(func() {
			if _, err := NewClient(path).Status(context.Background()); err != nil {
				t.Error(err)
			}
		})
	}
	inside.Wait()
	ctx, cancel := context.WithTimeout(t.Context(), patience)
	defer cancel()
	_, err := NewClient(path).Reload(ctx)
	if err == nil || !strings.Contains(err.Error(), "busy with 32 other requests") {
		t.Errorf("one more request: %v, want a refusal", err)
	}
	close(release)
	all.Wait()
	if _, err := NewClient(path).Reload(ctx); err != nil {
		t.Errorf("after the others: %v", err)
	}
}

func TestRequestOfAClientThatGoesAwayEnds(t *testing.T) {
	asked := make(chan struct{})
	over := make(chan error, 1)
	b := nodeBackend("lvs1")
	b.status = func(ctx context.Context) (Status, error) {
		close(asked)
		<-ctx.Done()
		over <- ctx.Err()
		return Status{}, ctx.Err()
	}
	path, _ := serve(t, b)
	conn := dialAndWrite(t, path, "GET /v1/status HTTP/1.1\r\nHost: haldir\r\n\r\n")
	<-asked
	_ = conn.Close()
	select {
	case err := <-over:
		if !errors.Is(err, context.Canceled) {
			t.Errorf("the request ended with %v, want %v", err, context.Canceled)
		}
	case <-time.After(patience):
		t.Fatal("the request continues")
	}
}

func TestBackendPanicAffectsOnlyItsRequest(t *testing.T) {
	b := nodeBackend("lvs1")
	b.reload = func(context.Context) (ReloadResult, error) { panic("a bug") }
	path, _ := serve(t, b)
	if _, err := NewClient(path).Reload(t.Context()); err == nil {
		t.Error("a reload that panicked was answered")
	}
	s, err := NewClient(path).Status(t.Context())
	if err != nil || s.Node != "lvs1" {
		t.Errorf("afterwards Status = %v, %v", s.Node, err)
	}
}

func TestServeEndsWithItsContext(t *testing.T) {
	asked := make(chan struct{})
	release := make(chan struct{})
	b := nodeBackend("lvs1")
	b.status = func(context.Context) (Status, error) {
		close(asked)
		<-release
		return Status{Node: "in time"}, nil
	}
	path, stop := serve(t, b)
	dialAndWrite(t, path, "GET /v1/sta") // a client that never completes its request
	answer := make(chan string, 1)
	go func() {
		s, err := NewClient(path).Status(context.Background())
		answer <- fmt.Sprint(s.Node, err)
	}()
	<-asked
	ended := make(chan error)
	go func() { ended <- stop() }()
	close(release)
	if err := <-ended; err != nil {
		t.Errorf("Serve = %v, want nil", err)
	}
	if got, want := <-answer, "in time<nil>"; got != want {
		t.Errorf("a request in flight at the end: %s, want %s", got, want)
	}
	_, err := NewClient(path).Status(t.Context())
	if !errors.Is(err, ErrNotRunning) {
		t.Errorf("Status afterwards = %v, want %v", err, ErrNotRunning)
	}
	if _, err := os.Lstat(path); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("the socket file is still there (%v)", err)
	}
}

func TestServeReturnsTheErrorOfItsListener(t *testing.T) {
	broken := errors.New("broken")
	err := Serve(t.Context(), brokenListener{broken}, nodeBackend("lvs1"), discardLogger())
	if !errors.Is(err, broken) {
		t.Errorf("Serve = %v, want %v", err, broken)
	}
}

type brokenListener struct{ err error }

func (l brokenListener) Accept() (net.Conn, error) { return nil, l.err }
func (l brokenListener) Close() error              { return nil }
func (l brokenListener) Addr() net.Addr            { return &net.UnixAddr{} }

// pipeListener hands out connections in memory, for fake time.
type pipeListener struct {
	conns  chan net.Conn
	closed chan struct{}
	once   sync.Once
}

func newPipeListener() *pipeListener {
	return &pipeListener{conns: make(chan net.Conn), closed: make(chan struct{})}
}

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *pipeListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

func (l *pipeListener) Addr() net.Addr { return &net.UnixAddr{} }

// serveOnFakeTime serves on fake time and connects one client.
func serveOnFakeTime(t *testing.T, b Backend, test func(client net.Conn)) {
	synctest.Test(t, func(t *testing.T) {
		listener := newPipeListener()
		ctx, cancel := context.WithCancel(context.Background())
		ended := make(chan error)
		go func() { ended <- Serve(ctx, listener, b, discardLogger()) }()
		client, server := net.Pipe()
		listener.conns <- server
		test(client)
		_ = client.Close()
		cancel()
		if err := <-ended; err != nil {
			t.Error(err)
		}
	})
}

func TestSilentClientIsDisconnected(t *testing.T) {
	serveOnFakeTime(t, nodeBackend("lvs1"), func(client net.Conn) {
		began := time.Now()
		if _, err := client.Read(make([]byte, 1)); !errors.Is(err, io.EOF) {
			t.Errorf("read %v, want that the server closes the connection", err)
		}
		if took := time.Since(began); took != requestTimeout {
			t.Errorf("the server closed the connection after %v, want %v", took, requestTimeout)
		}
	})
}

func TestNonReadingClientIsDisconnected(t *testing.T) {
	longName := strings.Repeat("x", 1<<20)
	serveOnFakeTime(t, nodeBackend(longName), func(client net.Conn) {
		if _, err := io.WriteString(client, "GET /v1/status HTTP/1.1\r\nHost: haldir\r\n\r\n"); err != nil {
			t.Fatal(err)
		}
		time.Sleep(readTimeout + time.Second)
		data, err := io.ReadAll(client)
		if err != nil || len(data) > len(longName) {
			t.Errorf("after a long pause %d bytes arrived (%v), want only a part of the response", len(data), err)
		}
	})
}

func TestSlowBackendTimesOut(t *testing.T) {
	b := nodeBackend("lvs1")
	b.status = func(ctx context.Context) (Status, error) {
		<-ctx.Done()
		return Status{}, ctx.Err()
	}
	serveOnFakeTime(t, b, func(client net.Conn) {
		began := time.Now()
		const request = "GET /v1/status HTTP/1.1\r\nHost: haldir\r\nConnection: close\r\n\r\n"
		if _, err := io.WriteString(client, request); err != nil {
			t.Fatal(err)
		}
		data, err := io.ReadAll(client)
		if err != nil {
			t.Fatal(err)
		}
		unavailable := strings.Contains(string(data), fmt.Sprint(http.StatusServiceUnavailable))
		explained := strings.Contains(string(data), `{"error":"the request took too long"}`)
		if !unavailable || !explained {
			t.Errorf("answer %q, want %d and an error", data, http.StatusServiceUnavailable)
		}
		if took := time.Since(began); took != requestTimeout {
			t.Errorf("the request ended after %v, want %v", took, requestTimeout)
		}
	})
}
