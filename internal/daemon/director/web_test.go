package director

import (
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/web"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// A load balancer in front of the pair never finds two masters while the role moves.
func TestOneNodeAnswersAsMaster(t *testing.T) {
	testenv.Long(t)
	testenv.Simulation(t)
	synctest.Test(t, func(t *testing.T) {
		p := startPairOn(t, &applytest.Segment{})
		defer p.end()
		masters := func() (all []string) {
			for name, n := range p.nodes {
				w := httptest.NewRecorder()
				request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/master/edge", nil)
				web.Handler(n.director.backend).ServeHTTP(w, request)
				if w.Code == http.StatusOK {
					all = append(all, name)
				}
			}
			return all
		}
		moves := []struct {
			what, to string
			ask      func(context.Context) (api.FailoverResult, error)
		}{
			{"failover", "lvs2", func(ctx context.Context) (api.FailoverResult, error) {
				return p.nodes["lvs1"].director.backend.Failover(ctx, api.FailoverRequest{})
			}},
			{"failback", "lvs1", func(ctx context.Context) (api.FailoverResult, error) {
				return p.nodes["lvs1"].director.backend.Failback(ctx, api.FailbackRequest{})
			}},
		}
		for _, move := range moves {
			ended := make(chan bool, 1)
			go func() {
				result, err := move.ask(t.Context())
				ended <- err == nil && result.Done
			}()
			for len(ended) == 0 {
				settle(time.Millisecond)
				if got := masters(); len(got) > 1 {
					t.Fatalf("during a %s, %q answer as master", move.what, got)
				}
			}
			if done := <-ended; !done {
				t.Fatalf("no %s", move.what)
			}
			settle(election)
			if got := masters(); !slices.Equal(got, []string{move.to}) {
				t.Errorf("after a %s, %q answer as master, want %s", move.what, got, move.to)
			}
		}
	})
}

// TestMetricsAreServedWhereTheConfigurationSays changes the address of the metrics, also to one in use, and then
// turns the metrics off.
func TestMetricsAreServedWhereTheConfigurationSays(t *testing.T) {
	freeAddress := func() netip.AddrPort {
		l, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = l.Close() }()
		return netip.MustParseAddrPort(l.Addr().String())
	}
	d := newIdleDirector(t, configtest.Pair("lvs1"), Options{})
	serve := d.listeners.web.serve
	problem := func() string { return strings.Join(d.env.Problems.List(), "\n") }
	client := http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: 5 * time.Second}
	answers := func(at netip.AddrPort) bool {
		response, err := client.Get("http://" + at.String() + "/")
		if err != nil {
			return false
		}
		defer func() { _ = response.Body.Close() }()
		body, err := io.ReadAll(response.Body)
		return err == nil && strings.Contains(string(body), "<title>haldir")
	}
	await := func(what string, done func() bool) {
		t.Helper()
		ticker := time.NewTicker(5 * time.Millisecond)
		defer ticker.Stop()
		deadline := time.Now().Add(20 * time.Second)
		for !done() {
			if time.Now().After(deadline) {
				t.Fatalf("waited in vain for %s", what)
			}
			<-ticker.C
		}
	}
	first := freeAddress()
	serve(first)
	await("the first address", func() bool { return answers(first) })
	for range 100 { // clients that send nothing
		conn, err := net.Dial("tcp", first.String())
		if err != nil {
			t.Fatal(err)
		}
		defer func() { _ = conn.Close() }()
	}
	if !answers(first) {
		t.Error("silent clients keep others from their answers")
	}
	second := freeAddress() // only now, or it could be the first one, or that of a client
	serve(second)
	await("the second address", func() bool { return answers(second) && !answers(first) })

	taken, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	third := netip.MustParseAddrPort(taken.Addr().String())
	serve(third)
	await("the problem to be known", func() bool {
		return strings.Contains(problem(), "address already in use")
	})
	_ = taken.Close()
	await("the third address", func() bool { return answers(third) && problem() == "" })
	serve(netip.AddrPort{})
	await("the end", func() bool { return !answers(third) })
}

func TestPageAnswersToConfiguredHosts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		p := startWithFiles(t)
		defer p.end()
		n := p.nodes["lvs1"]
		handler := web.Handler(n.director.backend)
		page := web.OnlyFor(n.director.listeners.web.names, handler)
		for _, hosts := range []string{`"status.example.org"`, `"other.example.org"`} {
			apiSection := "[api]\nhosts = [" + hosts + "]\n"
			n.writeConfig(configText(51, 1) + apiSection)
			result, err := n.director.backend.Reload(t.Context())
			if err != nil || len(result.Changes) == 0 {
				t.Fatalf("%+v, %v, want a change", result, err)
			}
			w := httptest.NewRecorder()
			const url = "http://status.example.org:9512/status"
			request := httptest.NewRequestWithContext(t.Context(), http.MethodGet, url, nil)
			page.ServeHTTP(w, request)
			answered := w.Code == http.StatusOK
			configured := strings.Contains(hosts, "status")
			if answered != configured {
				t.Errorf("with the hosts %s: status %d", hosts, w.Code)
			}
		}
	})
}
