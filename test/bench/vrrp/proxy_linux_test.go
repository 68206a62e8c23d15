package vrrpbench

import (
	"bytes"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/lab"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const (
	// loadTime is the length of one run of wrk. A handover begins when handoverAfter of it has passed.
	loadTime      = 2 * time.Second
	handoverAfter = 500 * time.Millisecond

	withLinger = `linger = "30s"`
	withProxy  = `proxy = { process = "haproxy", ports = [80] }`

	haproxyConfig = `global
  maxconn 100
defaults
  mode http
  timeout client 1m
frontend web
  bind *:80
  monitor-uri /health
  http-request return status 200
`
)

// BenchmarkProxy counts the HTTP requests that fail in handovers between two nodes with HAProxy. It also measures how
// much the rules of a linger slow down new connections.
func BenchmarkProxy(b *testing.B) {
	haldir, keepalived := needsBoth(b)
	for b.Loop() {
		n := drills(20)
		p := newProxyPair(b, haldir, noKeepalived, withProxy)
		ours := p.handoversUnderLoad(n)
		ratios := p.lingerRatios(drills(7))
		p.end()
		p = newProxyPair(b, haldir, keepalived, "")
		theirs := p.handoversUnderLoad(n)
		p.end()

		for _, kind := range connectionKinds {
			what := fmt.Sprintf("failed HTTP requests in %d handovers, %s connections", n, kind)
			record(what, "", ours[kind].String(), theirs[kind].String(), "0")
		}
		slices.Sort(ratios)
		what := fmt.Sprintf("rate of new connections during a linger, %d runs: median (range)", len(ratios))
		median := ratios[len(ratios)/2]
		result := fmt.Sprintf("%.2f (%.2f to %.2f)", median, slices.Min(ratios), slices.Max(ratios))
		record(what, "of the usual rate", result, "-", "-")
	}
}

// connectionKind is how wrk uses its connections.
type connectionKind string

const (
	keptConnections connectionKind = "keep-alive"
	newConnections  connectionKind = "close" // one for each request
)

var connectionKinds = []connectionKind{keptConnections, newConnections}

// requests is the result of wrk.
type requests struct{ answered, failed int }

func (r requests) String() string { return fmt.Sprintf("%d of %d", r.failed, r.answered+r.failed) }

// newProxyPair starts a pair with HAProxy on both nodes. The argument keys is added to the block of haldir.
func newProxyPair(b *testing.B, haldir, keepalived, keys string) *pair {
	b.Helper()
	return newProxyPairAt(b, 100*time.Millisecond, haldir, keepalived, keys)
}

// newProxyPairAt is newProxyPair with another interval.
func newProxyPairAt(b *testing.B, interval time.Duration, haldir, keepalived, keys string) *pair {
	b.Helper()
	haproxy := testenv.Program(b, "haproxy", "haproxy")
	spec := pairSpec(interval, withPreemption)
	if keys == withProxy { // the lab sets these explicitly, so they wouldn't get the defaults of a proxy
		spec.Lab.Preempt, spec.Lab.Linger, spec.Lab.MaxPause = false, 30*time.Second, 2*time.Second
	}
	spec.Lab.Extra = keys
	spec.Client.UDP = 100 // only to see which node serves
	p := newPairOf(b, spec, haldir, keepalived)
	config := filepath.Join(p.Dir(), "haproxy.cfg")
	p.must(os.WriteFile(config, []byte(haproxyConfig), 0o644))
	for _, n := range p.nodes {
		testenv.StartProcess(b, p.inside(n), n.LogPath("haproxy"), haproxy, "-db", "-f", config)
		testenv.Await(b, "HAProxy on "+n.Name, func() bool {
			conn, err := p.dial(n.Address.String())
			if err == nil {
				err = conn.Close()
			}
			return err == nil
		})
	}
	// Otherwise the client would run out of ports.
	p.mustIn(p.Node(lab.Client), func() error {
		return os.WriteFile("/proc/sys/net/ipv4/tcp_tw_reuse", []byte("1"), 0)
	})
	return p
}

// end stops both nodes, so that they take no processor time from the next pair.
func (p *pair) end() {
	p.Helper()
	p.stopClient()
	p.stop(1)
	p.stop(0)
}

// dial connects the client to port 80 of an address.
func (p *pair) dial(address string) (conn net.Conn, err error) {
	err = p.Node(lab.Client).Do(func() error {
		conn, err = net.DialTimeout("tcp", net.JoinHostPort(address, "80"), testenv.Patience)
		return err
	})
	return conn, err
}

// moveAddress moves the address to the other node, and returns when only that node serves.
func (p *pair) moveAddress() {
	p.Helper()
	firstHasVIP, err := holdsAddress(p.nodes[0], p.Spec.VIP())
	p.must(err)
	firstIsMaster := firstHasVIP && !p.lingers(0)
	if firstIsMaster {
		p.failover()
		p.awaitServedBy(1)
		return
	}
	p.failback()
	p.awaitServedBy(0)
}

// lingers reports whether connections linger on a node.
func (p *pair) lingers(i int) bool {
	p.Helper()
	if p.keepalived != "" {
		return false
	}
	status, err := p.nodes[i].Status(p.ctx)
	p.must(err)
	return len(status.Lingers) > 0
}

// awaitRest waits until no connection lingers, and the backup can take over.
func (p *pair) awaitRest() {
	p.Helper()
	testenv.Await(p.B, "the end of the linger", func() bool {
		return !p.lingers(0) && !p.lingers(1)
	})
	p.awaitReady()
}

// handoversUnderLoad moves the address n times. Each handover gets new clients, so that it always meets open
// connections on the old master.
func (p *pair) handoversUnderLoad(n int) map[connectionKind]requests {
	p.Helper()
	sums := make(map[connectionKind]requests)
	for range n {
		p.awaitRest()
		began := time.Now()
		results := make(map[connectionKind]func() requests)
		for _, kind := range connectionKinds {
			results[kind] = p.startLoad(kind)
		}
		letRun(handoverAfter)
		p.moveAddress()
		if took := time.Since(began); took > loadTime {
			p.Errorf("%s: the handover ended after %v, when wrk no longer ran: use an idle machine",
				p.programName(), took)
		}
		for kind, result := range results {
			r := result()
			sum := sums[kind]
			sum.answered += r.answered
			sum.failed += r.failed
			sums[kind] = sum
		}
	}
	return sums
}

// lingerRatios returns, for each of n handovers, the rate of new connections during the linger divided by the rate just
// before the handover.
func (p *pair) lingerRatios(n int) (ratios []float64) {
	p.Helper()
	for range n {
		p.awaitRest()
		usual := p.runLoad(newConnections)
		open, err := p.dial(p.Spec.VIP().String())
		p.must(err)
		p.moveAddress()
		lingering := p.runLoad(newConnections)
		if !p.lingers(0) && !p.lingers(1) {
			for _, n := range p.nodes {
				log, _ := os.ReadFile(n.LogPath("haldir"))
				p.Logf("the log of %s:\n%s", n.Name, log)
			}
			p.Fatal("the linger ended during the measurement")
		}
		p.must(open.Close())
		ratio := float64(lingering.answered) / float64(usual.answered)
		ratios = append(ratios, ratio)
	}
	return ratios
}

var (
	wrkAnswered = regexp.MustCompile(`(\d+) requests in`)
	wrkFailed   = regexp.MustCompile(`(?:connect|read|write|timeout|responses:) (\d+)`)
)

// startLoad starts wrk with 20 connections to the virtual address. The returned function waits for its result.
func (p *pair) startLoad(kind connectionKind) (result func() requests) {
	p.Helper()
	var out bytes.Buffer
	path := testenv.Program(p.B, "wrk", "wrk")
	url := fmt.Sprintf("http://%s/", p.Spec.VIP())
	wrk := exec.CommandContext(p.ctx, path,
		"--threads", "1",
		"--connections", "20",
		"--duration", loadTime.String(),
		"--header", "Connection: "+string(kind),
		url,
	)
	wrk.Stdout = &out
	wrk.Stderr = &out
	p.mustIn(p.Node(lab.Client), wrk.Start)
	return func() requests {
		p.Helper()
		err := wrk.Wait()
		r := requests{answered: sumOf(wrkAnswered, out.String()), failed: sumOf(wrkFailed, out.String())}
		if err != nil || r.answered == 0 {
			p.Fatalf("wrk: %v\n%s", err, &out)
		}
		return r
	}
}

// runLoad is like startLoad, but waits for the result.
func (p *pair) runLoad(kind connectionKind) requests {
	p.Helper()
	wait := p.startLoad(kind)
	return wait()
}

// sumOf adds up the numbers that the group of a pattern matches in a text.
func sumOf(pattern *regexp.Regexp, text string) (sum int) {
	for _, found := range pattern.FindAllStringSubmatch(text, -1) {
		n, _ := strconv.Atoi(found[1]) // only digits match
		sum += n
	}
	return sum
}
