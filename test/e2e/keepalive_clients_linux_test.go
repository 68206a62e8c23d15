package e2e

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// keepAliveClient sends requests to the virtual address over TLS, and keeps its connection.
type keepAliveClient struct {
	http.Client
	url     string
	version int          // of HTTP
	latest  atomic.Value // the node that has answered last
}

// newKeepAliveClient returns a client whose connections are closed when the context ends.
func (lan *network) newKeepAliveClient(connected context.Context, version int) *keepAliveClient {
	dial := func(_ context.Context, _, address string) (net.Conn, error) {
		conn, err := lan.dial(address)
		if err == nil {
			context.AfterFunc(connected, func() { _ = conn.Close() })
		}
		return conn, err
	}
	transport := &http.Transport{
		DialContext:       dial,
		TLSClientConfig:   &tls.Config{InsecureSkipVerify: true},
		ForceAttemptHTTP2: version == 2,
	}
	return &keepAliveClient{
		Client:  http.Client{Transport: transport, Timeout: patience},
		url:     "https://" + lan.vip.String(),
		version: version,
	}
}

// ask sends one request. It uses POST, because the client would silently repeat a failed GET.
func (c *keepAliveClient) ask() error {
	response, err := c.Post(c.url, "text/plain", strings.NewReader("order"))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	if response.StatusCode != http.StatusOK || response.ProtoMajor != c.version {
		return fmt.Errorf("the answer is %s %s", response.Proto, response.Status)
	}
	node, err := io.ReadAll(response.Body)
	c.latest.Store(string(node))
	return err
}

// keepAliveClients are clients of HTTP/1.1 and HTTP/2. A request that fails is an error of the test.
type keepAliveClients struct {
	lan  *network
	busy []*keepAliveClient // send one request after the other
	idle []*keepAliveClient // send requests only in await
	stop func()             // waits for the last answers, and closes the connections
}

func (lan *network) startKeepAliveClients() *keepAliveClients {
	all := &keepAliveClients{lan: lan}
	connected, disconnect := context.WithCancel(context.Background())
	for _, version := range []int{1, 1, 1, 2, 2, 2} {
		all.busy = append(all.busy, lan.newKeepAliveClient(connected, version))
		all.idle = append(all.idle, lan.newKeepAliveClient(connected, version))
	}
	sending, end := context.WithCancel(lan.Context())
	var running sync.WaitGroup
	for _, c := range all.busy {
		running.Go(func() { all.send(sending, c) })
	}
	all.stop = func() {
		end()
		running.Wait()
		disconnect()
	}
	lan.Cleanup(all.stop)
	return all
}

// send sends the requests of a busy client until the context ends, or a request fails.
func (all *keepAliveClients) send(sending context.Context, c *keepAliveClient) {
	for sending.Err() == nil {
		if err := c.ask(); err != nil {
			all.lan.Errorf("a request with HTTP/%d failed: %v", c.version, err)
			return
		}
	}
}

// await waits until a node answers the busy clients, and then the idle ones.
func (all *keepAliveClients) await(node string) {
	t := all.lan.T
	t.Helper()
	for _, c := range all.busy {
		testenv.Await(t, node+" to answer a busy client", func() bool {
			return c.latest.Load() == node || t.Failed()
		})
	}
	if t.Failed() {
		t.FailNow()
	}
	for _, c := range all.idle {
		testenv.Await(t, node+" to answer an idle client", func() bool {
			testenv.Must(t, c.ask())
			return c.latest.Load() == node
		})
	}
}
