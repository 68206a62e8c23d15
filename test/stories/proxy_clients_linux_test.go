package stories

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// answerTime is how long a request takes, so that each handover meets requests in progress.
const answerTime = 20 * time.Millisecond

// webApp is the application behind the proxy of a node. It answers with the name of the node.
type webApp struct {
	name string
	// downloads receives a channel for each download that begins. The download ends when that channel is closed.
	downloads chan chan struct{}
}

func startWebApp(t *testing.T, n *lab.Node) *webApp {
	t.Helper()
	app := &webApp{name: n.Name, downloads: make(chan chan struct{}, 1)}
	var listener net.Listener
	err := n.Do(func() (err error) {
		listener, err = net.Listen("tcp4", "127.0.0.1:8080")
		return err
	})
	testenv.Must(t, err)
	mux := http.NewServeMux()
	mux.HandleFunc("/", app.answer)
	mux.HandleFunc("/download", app.download)
	server := &http.Server{Handler: mux}
	go func() { _ = server.Serve(listener) }()
	t.Cleanup(func() { _ = server.Close() })
	return app
}

func (a *webApp) answer(w http.ResponseWriter, _ *http.Request) {
	<-time.After(answerTime)
	_, _ = io.WriteString(w, a.name)
}

func (a *webApp) download(w http.ResponseWriter, r *http.Request) {
	end := make(chan struct{})
	a.downloads <- end
	for {
		_, _ = io.WriteString(w, strings.Repeat(".", 4000))
		_ = http.NewResponseController(w).Flush()
		select {
		case <-time.After(answerTime): // send the next part
		case <-r.Context().Done():
			return
		case <-end:
			return
		}
	}
}

// startDownload lets curl download from the virtual address, which must lead to the application app. The returned
// function ends the download, and checks that curl has received all of it.
func (p *proxyPair) startDownload(app *webApp) (finish func()) {
	p.t.Helper()
	url := fmt.Sprintf("http://%s/download", p.Spec.VIP())
	wait := p.inBackground(func(ctx context.Context) error {
		_, err := lab.Run(ctx, p.Node(lab.Client).NS, "curl", "--noproxy", "*", "-fsS", "-o", "/dev/null", url)
		return err
	})
	var end chan struct{}
	select {
	case end = <-app.downloads:
	case <-time.After(patience):
		p.t.Fatalf("no download began on %s", app.name)
	}
	return func() {
		p.t.Helper()
		close(end)
		wait()
	}
}

// webClient is Go's HTTP client on the client's machine.
type webClient struct {
	http.Client
	url string
}

// dial opens a connection from the client's machine.
func (p *proxyPair) dial(ctx context.Context, network, address string) (conn net.Conn, err error) {
	err = p.Node(lab.Client).Do(func() error {
		var dialer net.Dialer
		conn, err = dialer.DialContext(ctx, network, address)
		return err
	})
	return conn, err
}

// The values of the parameter keepAlive.
const (
	withKeepAlive    = true
	withoutKeepAlive = false
)

func (p *proxyPair) webClient(address netip.Addr, port uint16, keepAlive bool) *webClient {
	transport := &http.Transport{DialContext: p.dial, DisableKeepAlives: !keepAlive}
	return &webClient{
		Client: http.Client{Transport: transport, Timeout: patience},
		url:    fmt.Sprintf("http://%s/", netip.AddrPortFrom(address, port)),
	}
}

// ask returns the name of the node that answers. It uses POST, because the client would silently repeat a failed GET.
func (c *webClient) ask(ctx context.Context) (node string, err error) {
	request, err := http.NewRequestWithContext(ctx, http.MethodPost, c.url, nil)
	if err != nil {
		return "", err
	}
	response, err := c.Do(request)
	if err != nil {
		return "", err
	}
	defer func() { _ = response.Body.Close() }()
	body, err := io.ReadAll(response.Body)
	if err == nil && response.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %s", response.Status, body)
	}
	return string(body), err
}

// webRequests are clients that each send one request after the other to the virtual address.
type webRequests struct {
	p    *proxyPair
	stop func() // waits for the last answers, and closes the connections

	mu      sync.Mutex
	latest  []string // for each client, the node of its latest answer since await began
	failure error
}

// startRequests starts some clients. A request that fails is an error of the test.
func (p *proxyPair) startRequests(port uint16, keepAlive bool) *webRequests {
	const clients = 4
	r := &webRequests{p: p, latest: make([]string, clients)}
	sending, end := context.WithCancel(p.t.Context())
	var running sync.WaitGroup
	for i := range clients {
		client := p.webClient(p.Spec.VIP(), port, keepAlive)
		running.Go(func() { r.send(sending, i, client) })
	}
	r.stop = sync.OnceFunc(func() {
		end()
		running.Wait()
		if r.failure != nil {
			p.t.Errorf("a request failed (keep-alive: %v): %v", keepAlive, r.failure)
		}
	})
	p.t.Cleanup(r.stop)
	return r
}

// send sends the requests of the i-th client until the context sending ends, or a request fails.
func (r *webRequests) send(sending context.Context, i int, c *webClient) {
	defer c.CloseIdleConnections()
	for sending.Err() == nil {
		node, err := c.ask(r.p.t.Context())
		r.mu.Lock()
		r.latest[i] = node
		if r.failure == nil {
			r.failure = err
		}
		r.mu.Unlock()
		if err != nil {
			return
		}
	}
}

// await waits until each client gets a further answer from a node.
func (r *webRequests) await(from *lab.Node) {
	r.p.t.Helper()
	r.mu.Lock()
	clear(r.latest)
	r.mu.Unlock()
	r.p.await("answers from "+from.Name, func(context.Context) error {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.p.must(r.failure)
		for _, node := range r.latest {
			if node != from.Name {
				return fmt.Errorf("the latest answers are from %q", r.latest)
			}
		}
		return nil
	})
}

// openIdle opens a connection to the virtual address, and sends one request. The returned function waits for the end
// of the connection, and returns an error unless the proxy has closed it normally.
func (p *proxyPair) openIdle(port uint16) (awaitEnd func() error) {
	p.t.Helper()
	proxy := netip.AddrPortFrom(p.Spec.VIP(), port)
	conn, err := p.dial(timeoutContext(p.t, patience), "tcp", proxy.String())
	p.must(err)
	p.t.Cleanup(func() { _ = conn.Close() })
	_, err = io.WriteString(conn, "GET / HTTP/1.1\r\nHost: lab\r\n\r\n")
	p.must(err)
	return func() error {
		defer func() { _ = conn.Close() }()
		deadline := time.Now().Add(patience)
		p.must(conn.SetReadDeadline(deadline))
		_, err := io.Copy(io.Discard, conn)
		return err
	}
}
