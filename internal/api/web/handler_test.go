package web

import (
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/api/metrics"
)

func serveRequest(h http.Handler, method, path string) *httptest.ResponseRecorder {
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequest(method, path, nil))
	return w
}

// node answers with the results of its functions. A test sets those that its requests need.
type node struct {
	status func(context.Context) (api.Status, error)
	events func(api.EventsRequest) api.EventsResult
	checks func(real string) (api.ChecksReport, error)
	others []api.OtherEvents
}

func (n node) Status(ctx context.Context) (api.Status, error) { return n.status(ctx) }
func (n node) Events(_ context.Context, r api.EventsRequest) (api.EventsResult, error) {
	return n.events(r), nil
}
func (n node) NewestEvent() uint64 {
	events := n.events(api.EventsRequest{}).Events
	return events[len(events)-1].ID
}
func (n node) MovesOfPartners() []api.OtherEvents { return n.others }
func (n node) Checks(_ context.Context, real string) (api.ChecksReport, error) {
	return n.checks(real)
}

func TestHandler(t *testing.T) {
	h := Handler(node{status: func(context.Context) (api.Status, error) {
		return api.Status{Node: "lvs1", Problems: []string{"a", "b"}}, nil
	}})
	w := serveRequest(h, "GET", "/metrics")
	isMetrics := w.Header().Get("Content-Type") == metrics.ContentType
	if w.Code != http.StatusOK || !isMetrics {
		t.Errorf("/metrics: %d %v", w.Code, w.Header())
	}
	if !strings.Contains(w.Body.String(), "\nhaldir_problems 2\n") {
		t.Errorf("/metrics does not count two problems:\n%s", w.Body)
	}
	var s api.Status
	w = serveRequest(h, "GET", "/status")
	if err := json.Unmarshal(w.Body.Bytes(), &s); err != nil {
		t.Errorf("/status: %v", err)
	}
	if w.Code != http.StatusOK || s.Node != "lvs1" {
		t.Errorf("/status: %d %.100s", w.Code, w.Body)
	}
	// The server accepts only reads.
	for _, path := range []string{"/metrics", "/status", "/v1/reload", "/v1/failover"} {
		if w := serveRequest(h, "POST", path); w.Code == http.StatusOK {
			t.Errorf("POST %s: %d", path, w.Code)
		}
	}
	broken := Handler(node{status: func(context.Context) (api.Status, error) {
		return api.Status{}, errors.New("no such truth")
	}})
	w = serveRequest(broken, "GET", "/metrics")
	if w.Code != http.StatusInternalServerError || !strings.Contains(w.Body.String(), "no such truth") {
		t.Errorf("without a status: %d %s", w.Code, w.Body)
	}
}

func TestMaster(t *testing.T) {
	yes, no := true, false
	has := func(present ...*bool) (all []api.AddressStatus) {
		for _, p := range present {
			all = append(all, api.AddressStatus{Address: "192.0.2.100/24", Present: p})
		}
		return all
	}
	h := Handler(node{status: func(context.Context) (api.Status, error) {
		return api.Status{Routers: []api.RouterStatus{
			{Name: "web", State: "master", Addresses: has(&yes)},
			{Name: "web/ipv6", State: "master", Addresses: has(&yes)},
			{Name: "half", State: "master", Addresses: has(&yes)},
			{Name: "half/ipv6", State: "backup"},
			{Name: "standby", State: "backup"},
			{Name: "leaving", State: "leaving", Addresses: has(&yes)},
			{Name: "takes over", State: "master", Addresses: has(&yes, &no)},
			{Name: "unreadable", State: "master", Addresses: has(nil)},
			{Name: "new speaker", State: "unknown", Addresses: has(&yes)},
			{Name: "new speaker of a backup", State: "unknown", Addresses: has(&no)},
			{Name: "cloud", State: "master"},
			{Name: "taken", State: "master", Moved: &api.MovedStatus{Here: true}},
			{Name: "untaken", State: "master", Moved: &api.MovedStatus{Addresses: []string{"203.0.113.10"}}},
		}}, nil
	}})
	tests := map[string]int{
		"web":                             200,
		"web/ipv6":                        200,
		"half":                            503,
		"half/ipv6":                       503,
		"standby":                         503,
		"leaving":                         503,
		"takes%20over":                    503,
		"unreadable":                      200,
		"new%20speaker":                   200,
		"new%20speaker%20of%20a%20backup": 503,
		"cloud":                           200,
		"taken":                           200,
		"untaken":                         503,
		"none":                            404,
		"":                                404,
	}
	for name, want := range tests {
		if w := serveRequest(h, "GET", "/master/"+name); w.Code != want {
			t.Errorf("%s: %d %s, want %d", name, w.Code, w.Body, want)
		}
	}
}

func TestRequestsAtOnceAreBounded(t *testing.T) {
	entered := make(chan struct{})
	release := make(chan struct{})
	h := Handler(node{status: func(context.Context) (api.Status, error) {
		entered <- struct{}{}
		<-release
		return api.Status{}, nil
	}})
	codes := make(chan int)
	for range maxReads {
		go func() {
			w := serveRequest(h, "GET", "/metrics")
			codes <- w.Code
		}()
		<-entered
	}
	if w := serveRequest(h, "GET", "/status"); w.Code != http.StatusServiceUnavailable {
		t.Errorf("one more: %d, want %d", w.Code, http.StatusServiceUnavailable)
	}
	close(release)
	for range maxReads {
		if code := <-codes; code != http.StatusOK {
			t.Errorf("one that was let in: %d", code)
		}
	}
}

// stalled is a connection to a client that does not read.
type stalled struct {
	*httptest.ResponseRecorder
	writes, release chan struct{}
}

func (w stalled) Write(b []byte) (int, error) {
	w.writes <- struct{}{}
	<-w.release
	return len(b), nil
}

func TestNonReadingClientsDoNotBlockOthers(t *testing.T) {
	emptyStatus := func(context.Context) (api.Status, error) { return api.Status{}, nil }
	h := Handler(node{status: emptyStatus})
	writes := make(chan struct{})
	release := make(chan struct{})
	var clients sync.WaitGroup
	for range 2 * maxReads {
		clients.Go(func() {
			w := stalled{httptest.NewRecorder(), writes, release}
			h.ServeHTTP(w, httptest.NewRequest("GET", "/status", nil))
		})
		<-writes
	}
	if got := serveRequest(h, "GET", "/metrics"); got.Code != http.StatusOK {
		t.Errorf("a client next to stalled ones gets %d", got.Code)
	}
	close(release)
	clients.Wait()
}

func TestEventsAreReadWithoutWaiting(t *testing.T) {
	var got api.EventsRequest
	h := Handler(node{events: func(r api.EventsRequest) api.EventsResult {
		got = r
		return api.EventsResult{Events: []journal.Event{{ID: 8, Subject: "<b>edge"}}}
	}})
	w := serveRequest(h, "GET", "/events?after=7&wait=20s&others=true")
	want := api.EventsRequest{After: 7}
	if got != want {
		t.Errorf("request %+v, want %+v", got, want)
	}
	if w.Code != http.StatusOK || !strings.Contains(w.Body.String(), `"id":8`) {
		t.Errorf("%d %s, want event 8", w.Code, w.Body)
	}
	if w := serveRequest(h, "GET", "/events?after=x"); w.Code != http.StatusBadRequest {
		t.Errorf("a wrong number: %d %s", w.Code, w.Body)
	}
}

// Scripts may print secrets, and the page has no password.
func TestChecksAreShownWithoutTheOutputOfScripts(t *testing.T) {
	h := Handler(node{checks: func(real string) (api.ChecksReport, error) {
		record := api.CheckRecord{Reason: "exit status 1", Output: "password S3CR3T"}
		return api.ChecksReport{Checks: []api.CheckReport{
			{Target: real, History: []api.CheckRecord{record}},
		}}, nil
	}})
	w := serveRequest(h, "GET", "/checks?real=192.0.2.11:80")
	body := w.Body.String()
	hasRecord := strings.Contains(body, "exit status 1") && strings.Contains(body, "192.0.2.11:80")
	if w.Code != http.StatusOK || !hasRecord {
		t.Errorf("%d %s", w.Code, body)
	}
	if strings.Contains(body, "S3CR3T") {
		t.Errorf("the answer has the output of the script: %s", body)
	}
}

// The identifier of a tracker's check depends on its options, so guesses of a short secret could be tested with it.
func TestStatusHasNoTargetsOfTrackers(t *testing.T) {
	h := Handler(node{status: func(context.Context) (api.Status, error) {
		tracker := api.TrackerStatus{Name: "proxy", State: "up", Target: "http 127.0.0.1:80 5f3a"}
		router := api.RouterStatus{Name: "edge", Trackers: []api.TrackerStatus{tracker}}
		return api.Status{Routers: []api.RouterStatus{router}}, nil
	}})
	body := serveRequest(h, "GET", "/status").Body.String()
	if strings.Contains(body, "5f3a") || !strings.Contains(body, "proxy") {
		t.Errorf("the status has the target of a tracker: %s", body)
	}
}
