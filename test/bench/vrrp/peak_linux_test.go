package vrrpbench

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/syncx"
)

const (
	peakUsers = 170 // HAProxy serves 100 at a time, and the others wait in its queue
	peakLasts = time.Minute
	// userPatience is how long a user waits for an answer.
	userPatience = 10 * time.Second

	// productionKeys has the settings of docs/production.md, except that the nodes share their processes, and preempt.
	productionKeys = `proxy = { ports = [80] }
track = [{ check = { type = "http", port = 80, path = "/health" }, every = "300ms", timeout = "1s" }]
preempt_delay = "30s"
` + withLinger

	// httpScript is the same check for keepalived, once a second.
	httpScript = `  script "%s -sf --noproxy 127.0.0.1 -m 1 http://127.0.0.1/health"
  interval 1
  timeout 2
  fall 3
  rise 2
  weight -60
`
)

// BenchmarkPeak counts the moves of the address while more users come than HAProxy admits. Its health check waits in
// the same queue as they do.
func BenchmarkPeak(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	curl := testenv.Program(b, "curl", "curl")
	for b.Loop() {
		p := newProxyPair(b, haldir, noKeepalived, productionKeys)
		ours := p.peak()
		p.end()

		p = newProxyPair(b, haldir, keepalived, "")
		p.script = fmt.Sprintf(httpScript, curl)
		for _, i := range []int{1, 0} {
			p.stop(i)
			p.start(i)
		}
		theirs := p.peak()
		p.end()
		record("a peak of load for a minute: moves, broken connections, answers", "", ours, theirs, "3 moves at most")
	}
}

// peak plays the users, and describes the result.
func (p *pair) peak() string {
	p.Helper()
	p.awaitMaster(0)
	p.awaitServedBy(0)
	p.awaitReady()
	ctx, cancel := context.WithTimeout(p.ctx, peakLasts)
	defer cancel()
	var answers, broken atomic.Int64
	var users sync.WaitGroup
	for range peakUsers {
		users.Go(func() {
			for pause := rand.N(5 * time.Second); syncx.Sleep(ctx, pause) == nil; pause = 10 * time.Millisecond {
				if err := p.visit(ctx, &answers); err != nil && ctx.Err() == nil {
					broken.Add(1)
				}
			}
		})
	}

	moves := 0
	for had := false; syncx.Sleep(ctx, 10*time.Millisecond) == nil; {
		has, err := holdsAddress(p.nodes[1], p.Spec.VIP())
		p.must(err)
		if has != had {
			moves++
		}
		had = has
	}
	users.Wait()
	return fmt.Sprintf("%d, %d, %d", moves, broken.Load(), answers.Load())
}

// visit sends five requests on one connection, about a second apart.
func (p *pair) visit(ctx context.Context, answers *atomic.Int64) error {
	conn, err := p.dial(p.Spec.VIP().String())
	if err != nil {
		return err
	}
	defer conn.Close()
	reader := bufio.NewReader(conn)
	for range 5 {
		if err := request(conn, reader); err != nil {
			return err
		}
		answers.Add(1)
		if err := syncx.Sleep(ctx, time.Second/2+rand.N(time.Second)); err != nil {
			return err
		}
	}
	return nil
}

// request sends one request, and reads its answer.
func request(conn net.Conn, reader *bufio.Reader) error {
	_ = conn.SetDeadline(time.Now().Add(userPatience)) // the write reports a closed connection
	if _, err := io.WriteString(conn, "GET / HTTP/1.1\r\nHost: web\r\n\r\n"); err != nil {
		return err
	}
	response, err := http.ReadResponse(reader, nil)
	if err != nil {
		return err
	}
	return response.Body.Close() // it is empty
}
