package api

import (
	"context"
	"errors"
	"io"
	"io/fs"
	"log/slog"
	"math"
	"net"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"go.uber.org/goleak"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// patience bounds every wait of a test.
const patience = 20 * time.Second

func discardLogger() *slog.Logger { return slog.New(slog.DiscardHandler) }

// backend answers requests with the results of its functions.
type backend struct {
	Backend
	status func(context.Context) (Status, error)
	reload func(context.Context) (ReloadResult, error)
}

func (b backend) Status(ctx context.Context) (Status, error)       { return b.status(ctx) }
func (b backend) Reload(ctx context.Context) (ReloadResult, error) { return b.reload(ctx) }

func nodeBackend(name string) backend {
	return backend{
		status: func(context.Context) (Status, error) { return Status{Node: name}, nil },
		reload: func(context.Context) (ReloadResult, error) { return ReloadResult{Applied: true}, nil },
	}
}

// serve listens on a socket until the test ends or stop is called.
func serve(t *testing.T, b Backend) (path string, stop func() error) {
	t.Helper()
	path = filepath.Join(t.TempDir(), "run", SocketName)
	listener, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	ended := make(chan error, 1)
	go func() { ended <- Serve(ctx, listener, b, discardLogger()) }()
	stop = func() error {
		cancel()
		select {
		case err := <-ended:
			ended <- err // for the next call of stop
			return err
		case <-time.After(patience):
			t.Fatal("Serve does not return")
			return nil
		}
	}
	t.Cleanup(func() { _ = stop() })
	return path, stop
}

func TestClientReturnsTheWholeStatus(t *testing.T) {
	yes := true
	weight := uint32(3)
	checked := MillisecondsOf(1500 * time.Microsecond)
	want := Status{
		API:     Version,
		Node:    "lvs1",
		At:      time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC),
		Release: "1.0",
		Config: ConfigStatus{
			Path:       "/etc/haldir/haldir.toml",
			LastReload: &ReloadResult{Errors: []string{"line 1: wrong"}},
		},
		Routers: []RouterStatus{{
			Name:      "edge",
			State:     "master",
			VRID:      51,
			Interval:  MillisecondsOf(time.Second),
			Peer:      &PeerStatus{Address: "192.0.2.2", Age: checked},
			Addresses: []AddressStatus{{Address: "192.0.2.100/24", Present: &yes, Ours: true}},
		}},
		Services: []ServiceStatus{{
			Name:   "web",
			Loaded: &yes,
			Real:   []RealStatus{{Health: "up", Weight: &weight, Checked: &checked}},
		}},
		Problems: []string{"none really"},
	}
	status := func(context.Context) (Status, error) { return want, nil }
	path, _ := serve(t, backend{status: status})
	got, err := NewClient(path).Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got, cmpopts.EquateComparable(netip.AddrPort{})); diff != "" {
		t.Errorf("status (-want +got):\n%s", diff)
	}
}

func TestReloadArrivesAsItIs(t *testing.T) {
	want := ReloadResult{
		At:      time.Date(2030, 1, 2, 3, 4, 5, 6, time.UTC),
		Errors:  []string{"a", "b"},
		Changes: []string{"c"},
	}
	reload := func(context.Context) (ReloadResult, error) { return want, nil }
	path, _ := serve(t, backend{reload: reload})
	got, err := NewClient(path).Reload(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	if diff := cmp.Diff(want, got); diff != "" {
		t.Errorf("result (-want +got):\n%s", diff)
	}
}

func TestClientReturnsTheErrorOfTheDirector(t *testing.T) {
	const text = `reading "the" truth: no such kernel`
	fail := func(context.Context) (Status, error) { return Status{}, errors.New(text) }
	path, _ := serve(t, backend{status: fail})
	_, err := NewClient(path).Status(t.Context())
	if err == nil || err.Error() != text {
		t.Errorf("Status = %v, want %q", err, text)
	}
}

// rawRequest makes a plain HTTP request.
func rawRequest(t *testing.T, path, method, url, body string) (status int, kind, answer string) {
	t.Helper()
	dial := func(context.Context, string, string) (net.Conn, error) {
		return net.Dial("unix", path)
	}
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	request, err := http.NewRequestWithContext(t.Context(), method, "http://haldir"+url, strings.NewReader(body))
	if err != nil {
		t.Fatal(err)
	}
	response, err := client.Do(request)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	data, err := io.ReadAll(response.Body)
	if err != nil {
		t.Fatal(err)
	}
	return response.StatusCode, response.Header.Get("Content-Type"), string(data)
}

func TestEveryAnswerIsJSON(t *testing.T) {
	b := nodeBackend("lvs1")
	fine := b.status
	tests := []struct {
		name, method, url string
		status            func(context.Context) (Status, error)
		code              int
		answer            string
	}{
		{
			name:   "success",
			method: "POST",
			url:    "/v1/reload",
			status: fine,
			code:   200,
			answer: `{"at":"0001-01-01T00:00:00Z","applied":true}` + "\n",
		},
		{
			name:   "error",
			method: "GET",
			url:    "/v1/status",
			status: func(context.Context) (Status, error) {
				return Status{}, errors.New("no")
			},
			code:   500,
			answer: `{"error":"no"}` + "\n",
		},
		{
			name:   "no such request",
			method: "GET",
			url:    "/v1/stats",
			status: fine,
			code:   404,
			answer: `{"error":"no such request: GET /v1/stats"}` + "\n",
		},
		{
			name:   "no such version",
			method: "GET",
			url:    "/v2/status",
			status: fine,
			code:   404,
			answer: `{"error":"no such request: GET /v2/status"}` + "\n",
		},
		{
			name:   "reload by GET",
			method: "GET",
			url:    "/v1/reload",
			status: fine,
			code:   404,
			answer: `{"error":"no such request: GET /v1/reload"}` + "\n",
		},
		{
			name:   "value without a JSON form",
			method: "GET",
			url:    "/v1/status",
			status: func(context.Context) (Status, error) {
				return Status{Routers: []RouterStatus{{Lateness: Milliseconds(math.NaN())}}}, nil
			},
			code:   500,
			answer: `{"error":"json: unsupported value: NaN"}` + "\n",
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			path, _ := serve(t, backend{status: test.status, reload: b.reload})
			code, kind, answer := rawRequest(t, path, test.method, test.url, "")
			if code != test.code || answer != test.answer {
				t.Errorf("answer %d %q, want %d %q", code, answer, test.code, test.answer)
			}
			if kind != "application/json" {
				t.Errorf("content type %s, want application/json", kind)
			}
		})
	}
}

func TestMilliseconds(t *testing.T) {
	tests := []struct {
		in   time.Duration
		want Milliseconds
	}{
		{0, 0},
		{1500 * time.Microsecond, 1.5},
		{1234567 * time.Nanosecond, 1.235},
		{-time.Second, -1000},
	}
	for _, test := range tests {
		if got := MillisecondsOf(test.in); got != test.want {
			t.Errorf("MillisecondsOf(%v) = %v, want %v", test.in, got, test.want)
		}
	}
	now := time.Now()
	secondAgo := now.Add(-time.Second)
	if got := Since(secondAgo, now); got.Duration() != time.Second {
		t.Errorf("Since a second ago = %v", got.Duration())
	}
}

func TestClientReportsMissingDaemon(t *testing.T) {
	missing := filepath.Join(t.TempDir(), "absent", SocketName)
	sockets := map[string]string{"missing": missing, "abandoned": abandonedSocket(t)}
	for name, path := range sockets {
		t.Run(name, func(t *testing.T) {
			_, err := NewClient(path).Status(t.Context())
			want := "cannot connect to " + path + ": haldir is not running here"
			if !errors.Is(err, ErrNotRunning) || err.Error() != want {
				t.Errorf("Status = %v, want %q", err, want)
			}
			_, err = NewClient(path).Events(t.Context(), EventsRequest{After: 7})
			if err == nil || err.Error() != want {
				t.Errorf("Events = %v, want %q", err, want)
			}
		})
	}
}

// abandonedSocket returns a socket file like that of a killed process.
func abandonedSocket(t *testing.T) string {
	t.Helper()
	path := filepath.Join(t.TempDir(), SocketName)
	listener, err := net.ListenUnix("unix", &net.UnixAddr{Name: path, Net: "unix"})
	if err != nil {
		t.Fatal(err)
	}
	listener.SetUnlinkOnClose(false)
	if err := listener.Close(); err != nil {
		t.Fatal(err)
	}
	return path
}

func TestClientKeepsOtherErrors(t *testing.T) {
	long := filepath.Join(t.TempDir(), strings.Repeat("x", 200))
	_, err := NewClient(long).Status(t.Context())
	want := "requesting status at " + long + ": dial unix"
	if err == nil || !strings.HasPrefix(err.Error(), want) {
		t.Errorf("Status = %v, want the error of the connection", err)
	}
	if errors.Is(err, ErrNotRunning) {
		t.Errorf("Status = %v, which must not be ErrNotRunning", err)
	}
	gone, cancel := context.WithCancel(t.Context())
	cancel()
	path, _ := serve(t, nodeBackend("lvs1"))
	if _, err := NewClient(path).Status(gone); !errors.Is(err, context.Canceled) {
		t.Errorf("Status with a cancelled context = %v, want %v", err, context.Canceled)
	}
}

func TestClientBoundsWhatItReads(t *testing.T) {
	longName := strings.Repeat("x", 5000)
	path, _ := serve(t, nodeBackend(longName))
	c := NewClient(path)
	c.limit = 5000
	_, err := c.Status(t.Context())
	if err == nil || !strings.Contains(err.Error(), "longer than 5000 bytes") {
		t.Errorf("Status = %v, want an error about the length", err)
	}
	c.limit = 10_000
	if s, err := c.Status(t.Context()); err != nil || len(s.Node) != 5000 {
		t.Errorf("Status = %d bytes of node, %v; want 5000", len(s.Node), err)
	}
}

func TestClientTakesAnAnswerOfSeveralMegabytes(t *testing.T) {
	b := nodeBackend("lvs1")
	b.status = func(context.Context) (Status, error) {
		return Status{Foreign: make([]string, 1<<20)}, nil
	}
	path, _ := serve(t, b)
	s, err := NewClient(path).Status(t.Context())
	if err != nil || len(s.Foreign) != 1<<20 {
		t.Errorf("Status = %d services, %v; want %d", len(s.Foreign), err, 1<<20)
	}
}

func TestClientRejectsForeignResponses(t *testing.T) {
	tests := []struct{ name, answer, want string }{
		{"no JSON", "HTTP/1.1 200 OK\r\nContent-Length: 5\r\n\r\nhello", "decoding the response to status"},
		{"another program", "HTTP/1.1 418 I'm a teapot\r\nContent-Length: 6\r\n\r\nshort\n", `418 I'm a teapot: "short"`},
		{
			name:   "a long page",
			answer: "HTTP/1.1 500 Oh\r\nContent-Length: 900\r\n\r\n" + strings.Repeat("x", 900),
			want:   `500 Oh: "` + strings.Repeat("x", 200) + `"...`,
		},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			path := filepath.Join(t.TempDir(), SocketName)
			listener, err := net.Listen("unix", path)
			if err != nil {
				t.Fatal(err)
			}
			defer listener.Close()
			go func() {
				conn, err := listener.Accept()
				if err != nil {
					return
				}
				defer conn.Close()
				_, _ = conn.Read(make([]byte, 4096))
				_, _ = io.WriteString(conn, test.answer)
			}()
			_, err = NewClient(path).Status(t.Context())
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("Status = %v, want %q", err, test.want)
			}
		})
	}
}

func TestListenMakesItsFolderAndRestrictsTheSocket(t *testing.T) {
	path, _ := serve(t, nodeBackend("lvs1"))
	info, err := os.Stat(path)
	if err != nil {
		t.Fatal(err)
	}
	if got, want := info.Mode(), fs.ModeSocket|0o600; got != want {
		t.Errorf("mode of the socket %v, want %v", got, want)
	}
}

func TestListenReplacesAnAbandonedSocket(t *testing.T) {
	path := abandonedSocket(t)
	listener, err := Listen(path)
	if err != nil {
		t.Fatal(err)
	}
	defer listener.Close()
	conn, err := net.Dial("unix", path)
	if err != nil {
		t.Fatalf("cannot connect to the new socket: %v", err)
	}
	_ = conn.Close()
}

func TestListenRefuses(t *testing.T) {
	inUse, _ := serve(t, nodeBackend("lvs1"))
	dir := t.TempDir()
	file := filepath.Join(dir, "haldir.toml")
	if err := os.WriteFile(file, []byte("precious"), 0o600); err != nil {
		t.Fatal(err)
	}
	link := filepath.Join(dir, "link")
	if err := os.Symlink(inUse, link); err != nil {
		t.Fatal(err)
	}
	empty := filepath.Join(dir, "empty")
	if err := os.Mkdir(empty, 0o700); err != nil {
		t.Fatal(err)
	}
	tests := []struct{ name, path, want string }{
		{"a socket in use", inUse, "in use by another haldir"},
		{"a file", file, "not a socket"},
		{"a folder", empty, "not a socket"},
		{"a symbolic link", link, "not a socket"},
		{"a path below a file", filepath.Join(file, SocketName), "creating the directory of the API socket"},
		{"a path that is too long", filepath.Join(dir, strings.Repeat("x", 150)), "opening the API socket"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			before, _ := os.Lstat(test.path)
			listener, err := Listen(test.path)
			if err == nil {
				_ = listener.Close()
			}
			if err == nil || !strings.Contains(err.Error(), test.want) {
				t.Errorf("Listen = %v, want %q", err, test.want)
			}
			if before == nil {
				return // there was no file to preserve
			}
			after, _ := os.Lstat(test.path)
			if after == nil || after.Mode() != before.Mode() {
				t.Errorf("Listen changed the existing file from %v to %v", before, after)
			}
		})
	}
	s, err := NewClient(inUse).Status(t.Context())
	if err != nil || s.Node != "lvs1" {
		t.Errorf("the socket in use answers %v, %v afterwards", s.Node, err)
	}
	if text, err := os.ReadFile(file); err != nil || string(text) != "precious" {
		t.Errorf("the file has become %q, %v", text, err)
	}
}

// If the director has died, the client retries until the supervisor has started a new one.
func TestClientWaitsForTheNextDirector(t *testing.T) {
	path := abandonedSocket(t)
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan error, 1)
	time.AfterFunc(3*redialEvery, func() {
		listener, err := Listen(path)
		if err == nil {
			err = Serve(ctx, listener, nodeBackend("lvs1"), discardLogger())
		}
		ended <- err
	})
	s, err := NewClient(path).Status(t.Context())
	if err != nil || s.Node != "lvs1" {
		t.Errorf("Status = %+v, %v, want that of the next director", s, err)
	}
	cancel()
	if err := <-ended; err != nil {
		t.Error(err)
	}
}
