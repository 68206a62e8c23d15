package browser

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/web"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

const hostile = "<img src=x>"

// troubledStatus returns the status of a healthy pair, with 200 real servers of which one is down and one is drained.
func troubledStatus(now time.Time) api.Status {
	service := api.ServiceStatus{
		Name:  "web",
		Pool:  api.PoolStatus{State: "ok"},
		Stats: &api.Stats{InPacketRate: 12000, OutPacketRate: 345, InByteRate: 2_500_000},
	}
	for i := range byte(200) {
		ip := netip.AddrFrom4([4]byte{10, 0, 0, i})
		address := netip.AddrPortFrom(ip, 80)
		service.Real = append(service.Real, api.RealStatus{Address: address, Health: "up", Active: 2})
	}
	service.Real[150].Health = "down"
	service.Real[150].Reason = "connection refused"
	service.Real[160].Overrides = []api.Override{{What: api.OverrideDrain, By: "bob", At: now, Reason: hostile}}
	return api.Status{
		Node:     "lvs1",
		At:       now,
		Release:  "1.0",
		Services: []api.ServiceStatus{service},
		Pair: api.PairStatus{
			State: "ok", Served: true, Text: "OK: lvs1 serves.",
			Lines: []string{"OK: lvs1 serves."}, WarningLines: []string{"Warning: lvs1 serves."},
		},
		Problems: []string{"a server is down (remedy: start it)"},
		Anycast: []api.AnycastStatus{{
			Name:      "routed",
			State:     "withdrawn",
			Since:     now,
			Reason:    "process bird is down",
			Lingers:   api.MillisecondsOf(3 * time.Second),
			Addresses: []api.AddressStatus{{Address: "203.0.113.10/32", Interface: "haldir0"}},
		}},
		Routers: []api.RouterStatus{{
			Name:     hostile,
			Trackers: []api.TrackerStatus{{Name: "proxy", State: "up"}},
			Nodes: []api.NodeRole{
				{Node: "lvs1", State: "master"},
				{Node: "lvs2", State: "unknown", Silent: api.MillisecondsOf(40 * time.Second)},
				{Node: "lvs3", State: "init", Hindrance: "not the leader", HindranceKind: "not-leader"},
			},
		}},
	}
}

// mock is a node behind a reverse proxy. Its clock advances by a second with each request.
type mock struct {
	web.Node
	mu     sync.Mutex
	status api.Status
	events []journal.Event
	err    error            // what haldir answers instead of the status
	proxy  http.HandlerFunc // if set, it answers instead of haldir
}

func (m *mock) change(f func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	f()
}

// add records events, so far apart that each is an entry of its own.
func (m *mock) add(events ...journal.Event) {
	m.change(func() {
		for _, e := range events {
			e.ID = uint64(len(m.events) + 1)
			e.At = m.status.At.Add(-23*time.Hour + time.Duration(e.ID)*15*time.Second)
			m.events = append(m.events, e)
		}
	})
}

func (m *mock) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	m.change(func() {
		if m.proxy != nil {
			m.proxy(w, r)
		} else {
			web.Handler(m).ServeHTTP(w, r)
		}
	})
}

func (m *mock) Status(context.Context) (api.Status, error) {
	m.status.At = m.status.At.Add(time.Second)
	return m.status, m.err
}

func (m *mock) Events(context.Context, api.EventsRequest) (api.EventsResult, error) {
	return api.EventsResult{Events: m.events}, nil
}

func (m *mock) NewestEvent() uint64                { return uint64(len(m.events)) }
func (m *mock) MovesOfPartners() []api.OtherEvents { return nil }

func TestPageOfAMock(t *testing.T) {
	testenv.Long(t)
	testenv.HostOnly(t)
	b := newTab(t)
	now := time.Now()
	m := &mock{status: troubledStatus(now)}
	m.status.LastFailure = &api.Failure{At: now.Add(-2 * time.Hour), Text: "lvs1 took over"}
	move := &journal.Move{Routers: []string{hostile}, From: "lvs2", To: "lvs1", Kind: journal.MovePlanned}
	m.add(journal.Event{Kind: journal.KindMove, Move: move, Gained: true})
	server := httptest.NewServer(m)
	defer server.Close()
	b.open(server.URL)

	t.Log("the status")
	const warning = "Warning: lvs1 serves. But 1 of 200 real servers is down."
	b.await("header.warn", warning, "Remedy: start it", "Last failure: ", "2 h ago: lvs1 took over.")
	b.await(".row.node.bad", "silent for 40", "withdrawn (can't serve)",
		"process bird is down, still accepts packets for 3 s")
	b.await(".mark.idle", "replica")
	b.await("main", hostile, "203.0.113.10", "routed on haldir0", "Trackers on lvs1 (this node only)", "proxy",
		"198 of 200 in use", "198 healthy servers", "10.0.0.150:80", "connection refused",
		"draining", "by bob", "haldir undrain web 10.0.0.160:80")
	b.await("figcaption", "400 active", "12.3 k packets/s", "2.5 MB per second")
	b.want(`document.querySelectorAll("img, details[open]").length`, "0")
	b.want(`document.querySelectorAll("summary.row").length`, "2") // only the servers that aren't well
	b.look("troubled")

	t.Log("an open entry keeps the focus, even if more entries arrive than the list shows")
	b.run(`(window.opened = document.querySelector(".entry summary")).focus()`)
	b.run("opened.click()")
	b.await(".entry details[open]", "move")
	for i := range 12 {
		m.add(journal.Event{Kind: journal.KindReload, To: "applied", Detail: fmt.Sprint("change ", i)})
	}
	b.await(".entry", "change 11")
	b.want("document.activeElement === opened && opened.parentElement.open", "true")
	const graph = `document.querySelector("path.line").getAttribute("d")`
	b.want(`/9\d\d,10 1000,10$/.test(`+graph+`)`, "true") // its last two points, of which one is the present
	b.run("(opened.click(), opened.blur())")

	t.Log("a long list keeps its moves, and says that it's cut")
	m.add(slices.Repeat([]journal.Event{{Kind: journal.KindReload, To: "applied"}}, 1100)...)
	b.await(".events", "The list is cut")
	b.run(`document.querySelector(".events > .rest > summary").click()`)
	b.await(".move", "lvs2 → lvs1")
	b.run(`document.querySelector(".events > .rest > summary").click()`)

	t.Log("only haldir's own errors are quoted")
	m.change(func() { m.err = errors.New("out of luck") })
	b.await("header.unknown", "No answer from lvs1", "haldir reports: out of luck", "It was: "+warning)
	b.await("main.old", "198 of 200 in use")
	b.look("stale")
	for _, code := range []int{http.StatusBadGateway, http.StatusOK} {
		m.change(func() {
			m.proxy = func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "<h1>nginx</h1>", code) }
		})
		if text := b.await("header", fmt.Sprint("HTTP status ", code)); strings.Contains(text, "nginx") {
			t.Errorf("the page quotes the proxy: %s", text)
		}
	}

	t.Log("an outage isn't repeated as the last failure")
	m.change(func() {
		m.err, m.proxy = nil, nil
		m.status.Pair = api.PairStatus{State: api.PairNotServed, Lines: []string{"Not served."}}
		m.status.Pair.Since = now.Add(-2 * time.Hour)
	})
	if text := b.await("header.bad", "This began 2 h"); strings.Contains(text, "Last failure") {
		t.Errorf("during an outage: %s", text)
	}

	t.Log("another release gets its own script")
	m.change(func() { m.status.Release = "2.0" })
	b.await("#about", "version 2.0")
	b.want("window.opened", "undefined")
}
