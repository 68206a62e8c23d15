package notify

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

func TestPost(t *testing.T) {
	var received atomic.Value
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, _ := io.ReadAll(r.Body)
		received.Store(r.Method + " " + r.Header.Get("Content-Type") + " " + string(body))
		switch r.URL.Path {
		case "/ok":
			w.WriteHeader(http.StatusAccepted)
		case "/moved":
			http.Redirect(w, r, "/ok", http.StatusTemporaryRedirect)
		case "/refused":
			http.Error(w, "invalid_payload\nmore", http.StatusBadRequest)
		case "/echo":
			http.Error(w, "no such hook: secret", http.StatusBadRequest)
		case "/slow":
			<-r.Context().Done()
		default:
			w.WriteHeader(http.StatusInternalServerError)
		}
	}))
	defer server.Close()
	tests := map[string]string{
		"/ok?token=secret":   "",
		"/moved":             "answered 307 Temporary Redirect",
		"/broken":            "answered 500 Internal Server Error",
		"/refused":           "answered 400 Bad Request: invalid_payload",
		"/echo?token=secret": "answered 400 Bad Request",
		"/slow?token=secret": "deadline exceeded",
	}
	for path, want := range tests {
		timeout := testenv.Patience
		if strings.HasPrefix(path, "/slow") {
			timeout = 300 * time.Millisecond
		}
		ctx, cancel := context.WithTimeout(t.Context(), timeout)
		err := Post(ctx, server.URL+path, []byte(`{"a":1}`))
		cancel()
		if want == "" {
			if err != nil {
				t.Errorf("%s: %v", path, err)
			}
		} else if err == nil || !strings.HasSuffix(err.Error(), want) {
			t.Errorf("%s: %v, want %q", path, err, want)
		}
		if err != nil && strings.Contains(err.Error(), "secret") {
			t.Errorf("%s: the error shows a secret: %v", path, err)
		}
		const request = `POST application/json {"a":1}`
		if got := received.Load(); got != request {
			t.Errorf("%s: the server got %q, want %q", path, got, request)
		}
	}
	server.Close()
	err := Post(t.Context(), server.URL+"/x?secret", nil)
	if err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("without a server: %v", err)
	}
	const noURL = "http://[::1]:namedport/secret"
	err = Post(t.Context(), noURL, nil)
	if err == nil || strings.Contains(err.Error(), "secret") {
		t.Errorf("no URL: %v", err)
	}
}

// Mattermost gives two fields of the event another meaning, and refuses them (model.IncomingWebhookRequest of its
// source code).
func TestMattermostGetsTheText(t *testing.T) {
	var posts []string
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var post struct {
			Text, Type string
			Priority   *struct{ Priority string }
		}
		err := json.NewDecoder(r.Body).Decode(&post)
		if err != nil || post.Type != "" || post.Text == "" {
			http.Error(w, "Unable to parse incoming data", http.StatusBadRequest)
			return
		}
		posts = append(posts, post.Text)
	}))
	defer server.Close()
	r := newRig(t, filepath.Join(t.TempDir(), "state.json"))
	r.Post = Post
	e := Event{
		Subject:  Subject{Name: "edge"},
		Node:     "lvs1",
		State:    Master,
		Priority: 150,
		Reason:   "master silent",
	}
	if err := r.Notifier.post(e, Hook{URL: server.URL + "/hooks/x"}); err != nil {
		t.Error(err)
	}
	want := "lvs1: edge is master (master silent)"
	if len(posts) != 1 || posts[0] != want {
		t.Errorf("posted %q, want %q", posts, want)
	}
}

// The status line of a response is printed, so it must be cleaned and short.
func TestResponsesAreCleanedAndBounded(t *testing.T) {
	tests := map[string]string{
		"escapes": "\x1b[31mbad\x1b]0;x\a",
		"long":    strings.Repeat("A", 10_000),
		"endless": strings.Repeat("A", 1<<20),
	}
	for name, reason := range tests {
		listener, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		answered := make(chan struct{})
		go func() {
			defer close(answered)
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			defer func() { _ = conn.Close() }()
			_, _ = conn.Read(make([]byte, 4096))
			_, _ = io.WriteString(conn, "HTTP/1.1 500 "+reason+"\r\nContent-Length: 0\r\n\r\n") // the client may hang up
		}()
		err = Post(t.Context(), "http://"+listener.Addr().String()+"/", nil)
		switch {
		case err == nil:
			t.Errorf("%s: no error", name)
		case len(err.Error()) > 2*script.LineLimit:
			t.Errorf("%s: the error is too long: %.500q", name, err)
		case !safetext.IsLine(err.Error()):
			t.Errorf("%s: the error is not a clean line: %q", name, err)
		}
		_ = listener.Close()
		<-answered
	}
}

func TestErrorOfPostRepeatsNoSecret(t *testing.T) {
	const token, password = "T0K3N-T0K3N", "PASSW0RD"
	const refusal = "HTTP/1.1 403 Forbidden\r\n\r\n"
	replies := map[string]string{
		"no HTTP":       "POST /" + token + " HTTP/1.1\r\n\r\n",
		"status line":   "HTTP/1.1 404 no " + token + "\r\n\r\n",
		"password":      refusal + "wrong: " + password,
		"cut in a line": refusal + strings.Repeat("x", script.LineLimit-10) + token + strings.Repeat("x", 10),
	}
	for name, reply := range replies {
		server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
			_, _ = io.Copy(io.Discard, r.Body)
			conn, _, err := http.NewResponseController(w).Hijack()
			if err != nil {
				t.Error(err)
				return
			}
			_, _ = io.WriteString(conn, reply)
			_ = conn.Close()
		}))
		err := Post(t.Context(), "http://user:"+password+"@"+server.Listener.Addr().String()+"/"+token, nil)
		server.Close()
		if err == nil || strings.Contains(err.Error(), token[:5]) || strings.Contains(err.Error(), password) {
			t.Errorf("%s: %v", name, err)
		}
	}
}
