package api

import (
	"context"
	"errors"
	"io"
	"net"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/supervisor"
)

// Without a supervisor no director replaces a dead one. If haldir waited for one when it starts, clients would be
// without service.
func TestOnlyClientWithSupervisorWaitsForNextDirector(t *testing.T) {
	path := filepath.Join(t.TempDir(), SocketName)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false) // as after a crash
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	tests := map[string]struct {
		client *Client
		least  time.Duration
		most   time.Duration
	}{
		"by a command": {client: NewClient(path), least: restartTimeout, most: 2 * restartTimeout},
		"by a start":   {client: NewSoleClient(path), least: 0, most: 0},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				begun := time.Now()
				if _, err := test.client.Status(t.Context()); !errors.Is(err, ErrNotRunning) {
					t.Errorf("got %v, want %v", err, ErrNotRunning)
				}
				if waited := time.Since(begun); waited < test.least || waited > test.most {
					t.Errorf("waited for %v, want %v to %v", waited, test.least, test.most)
				}
			})
		})
	}
}

func TestClientKnowsThatOnlyTheDirectorIsMissing(t *testing.T) {
	tests := map[string]string{
		"starting": filepath.Join(t.TempDir(), SocketName),
		"replaced": abandonedSocket(t),
	}
	for name, path := range tests {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				lock, err := supervisor.Lock(filepath.Dir(path))
				if err != nil {
					t.Fatal(err)
				}
				ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
				defer cancel()
				_, err = NewClient(path).Status(ctx)
				if !errors.Is(err, ErrNoDirector) || errors.Is(err, ErrNotRunning) {
					t.Errorf("while haldir runs: %v, want %v", err, ErrNoDirector)
				}
				if ctx.Err() == nil {
					t.Error("the client gave up before the end of the context")
				}
				if err := lock.Close(); err != nil {
					t.Fatal(err)
				}
				if _, err := NewClient(path).Status(t.Context()); !errors.Is(err, ErrNotRunning) {
					t.Errorf("after its end: %v, want %v", err, ErrNotRunning)
				}
			})
		})
	}
}

// serveAnswers listens on the socket. Each element of answers is the response to one request. The socket is closed
// after the last one.
func serveAnswers(t *testing.T, path string, answers ...string) {
	t.Helper()
	_ = os.Remove(path)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path})
	if err != nil {
		t.Error(err)
		return
	}
	listener.SetUnlinkOnClose(false) // as after a crash
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		defer func() { _ = listener.Close() }()
		for len(answers) > 0 {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			n, _ := conn.Read(make([]byte, 4096))
			if n > 0 { // otherwise the client only looks whether a process listens
				_, _ = io.WriteString(conn, answers[0])
				answers = answers[1:]
			}
			_ = conn.Close()
		}
	}()
	t.Cleanup(func() {
		_ = listener.Close()
		<-ended
		if len(answers) > 0 {
			t.Errorf("%d requests are missing", len(answers))
		}
	})
}

// The responses of a director that dies: none at all, or one that ends in the middle of its body.
const (
	noAnswer   = ""
	halfAnswer = "HTTP/1.1 200 OK\r\nContent-Length: 100\r\n\r\n{"
)

// The socket of a killed process can accept connections for a moment.
func TestClientAsksAgainWhenADirectorDiesBeforeItAnswers(t *testing.T) {
	clients := map[string]func(string) *Client{"by a command": NewClient, "by a start": NewSoleClient}
	for name, client := range clients {
		path := filepath.Join(t.TempDir(), SocketName) // the name of the subtest would make it too long
		t.Run(name, func(t *testing.T) {
			serveAnswers(t, path, noAnswer, halfAnswer, noAnswer)
			if _, err := client(path).Status(t.Context()); !errors.Is(err, ErrNotRunning) {
				t.Errorf("Status = %v, want %v", err, ErrNotRunning)
			}
		})
	}
}

// Otherwise a request that kills directors would end the supervisor too.
func TestRequestThatKillsDirectorsIsNotRepeatedForever(t *testing.T) {
	path := abandonedSocket(t)
	time.AfterFunc(3*redialEvery, func() { serveAnswers(t, path, noAnswer) })
	const waits = true
	runs := func() (bool, error) { return true, nil }
	client := newClient(path, waits, runs)
	if _, err := client.Status(t.Context()); err == nil || Missing(err) {
		t.Errorf("Status = %v, want the end of the connection to the second director", err)
	}
}

// An upgrade replaces the director first.
func TestEndOfTheDirectorMeansThatTheUpgradeHasStarted(t *testing.T) {
	for name, answer := range map[string]string{"no answer": noAnswer, "half an answer": halfAnswer} {
		path := filepath.Join(t.TempDir(), SocketName)
		t.Run(name, func(t *testing.T) {
			serveAnswers(t, path, answer)
			r, err := NewClient(path).Upgrade(t.Context())
			if err != nil || r.Refused != "" {
				t.Errorf("Upgrade = %+v, %v, want that it has started", r, err)
			}
		})
	}
	client := NewSoleClient(abandonedSocket(t))
	_, err := client.Upgrade(t.Context())
	if !errors.Is(err, ErrNotRunning) {
		t.Errorf("Upgrade without haldir = %v, want %v", err, ErrNotRunning)
	}
}
