// Package web serves the status page, the metrics and the status over HTTP, for reading only.
package web

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"net/http"
	"strings"

	"golang.org/x/sync/semaphore"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/metrics"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
)

// Node answers the requests that change nothing. api.Backend describes the first three methods.
type Node interface {
	Status(ctx context.Context) (api.Status, error)
	Events(ctx context.Context, request api.EventsRequest) (api.EventsResult, error)
	Checks(ctx context.Context, real string) (api.ChecksReport, error)
	// NewestEvent returns the ID of this node's newest event.
	NewestEvent() uint64
	// MovesOfPartners returns the other nodes' recent events about moves, without asking those nodes.
	MovesOfPartners() []api.OtherEvents
}

// maxReads is how many requests may read the kernel and the other processes at the same time.
const maxReads = 4

// Handler serves the status page at /, the data that it shows, /metrics and /master/NAME. While maxReads
// requests are being served, others wait or are refused.
func Handler(node Node) http.Handler {
	slots := semaphore.NewWeighted(maxReads)
	status := func(r *http.Request) (api.Status, error) {
		s, err := node.Status(r.Context())
		for i := range s.Routers {
			for j := range s.Routers[i].Trackers {
				s.Routers[i].Trackers[j].Target = "" // the target is derived from options that might be secret
			}
		}
		return s, err
	}
	events := func(r *http.Request) (api.EventsResult, error) {
		request, err := api.ParseEventsRequest(r.URL.Query())
		if err != nil {
			return api.EventsResult{}, err
		}
		request.Wait = 0       // do not hold a slot while waiting
		request.Others = false // do not query other nodes
		request.Pair = false
		return node.Events(r.Context(), request)
	}
	checks := func(r *http.Request) (api.ChecksReport, error) {
		report, err := node.Checks(r.Context(), r.FormValue("real"))
		for _, check := range report.Checks {
			for i := range check.History {
				check.History[i].Output = "" // a script may print a secret
			}
		}
		return report, err
	}
	page := func(r *http.Request) (view, error) {
		s, err := status(r)
		if err != nil {
			return view{}, err
		}
		return readView(r.Context(), node, s, r.FormValue("have"))
	}

	mux := http.NewServeMux()
	mux.HandleFunc("GET /{$}", servePage)
	mux.HandleFunc("GET /page.json", read(slots, refuseIfBusy, page, sendView))
	mux.HandleFunc("GET /metrics", read(slots, refuseIfBusy, status, sendMetrics))
	mux.HandleFunc("GET /status", read(slots, refuseIfBusy, status, sendJSON))
	mux.HandleFunc("GET /events", read(slots, refuseIfBusy, events, sendJSON))
	mux.HandleFunc("GET /checks", read(slots, refuseIfBusy, checks, sendJSON))
	mux.HandleFunc("GET /master/{name...}", read(slots, waitIfBusy, status, sendMaster))
	mux.HandleFunc("GET /openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		_, _ = w.Write(api.OpenAPI) // the client may have disconnected
	})
	return mux
}

// busyPolicy decides what happens to a request if no slot is free.
type busyPolicy int

const (
	refuseIfBusy busyPolicy = iota
	waitIfBusy              // for a load balancer, which would mistake a refusal for a dead node
)

// read answers a request with the result of the function get, which runs in one of the slots.
func read[T any](
	slots *semaphore.Weighted,
	policy busyPolicy,
	get func(*http.Request) (T, error),
	answer func(http.ResponseWriter, *http.Request, T),
) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		if !slots.TryAcquire(1) {
			if policy == refuseIfBusy {
				refuse(w, "too many requests at the same time", http.StatusServiceUnavailable)
				return
			}
			if err := slots.Acquire(r.Context(), 1); err != nil {
				return // the request was canceled
			}
		}
		result, err := get(r)
		slots.Release(1) // release the slot before answering: a client that does not read must not block others
		switch {
		case errors.Is(err, api.ErrInvalid):
			refuse(w, err.Error(), http.StatusBadRequest)
		case err != nil:
			refuse(w, err.Error(), http.StatusInternalServerError)
		default:
			answer(w, r, result)
		}
	}
}

// refuse answers with an error. The header lets page.js tell it from the error page of a reverse proxy.
func refuse(w http.ResponseWriter, reason string, status int) {
	w.Header().Set("Haldir-Error", "true")
	http.Error(w, reason, status)
}

// sendView ends the connection after the answer. A page that's open through a VIP would otherwise stay with the old
// master after a handover, and keep that node lingering.
func sendView(w http.ResponseWriter, r *http.Request, v view) {
	w.Header().Set("Connection", "close")
	sendJSON(w, r, v)
}

func sendMetrics(w http.ResponseWriter, _ *http.Request, s api.Status) {
	send(w, metrics.ContentType, func(b *bytes.Buffer) error { return metrics.Write(b, &s) })
}

func sendJSON[T any](w http.ResponseWriter, _ *http.Request, result T) {
	send(w, "application/json", func(b *bytes.Buffer) error {
		return json.NewEncoder(b).Encode(result)
	})
}

// send encodes a body before it sends the status 200, because encoding may fail.
func send(w http.ResponseWriter, contentType string, encode func(*bytes.Buffer) error) {
	var body bytes.Buffer
	if err := encode(&body); err != nil {
		refuse(w, err.Error(), http.StatusInternalServerError)
		return
	}
	w.Header().Set("Content-Type", contentType)
	_, _ = w.Write(body.Bytes()) // the client may have disconnected
}

// sendMaster answers 200 if this node is master of a virtual router, in each of its families, and has the
// addresses. Otherwise it answers 503 with the reason, for a load balancer in front of the pair.
func sendMaster(w http.ResponseWriter, r *http.Request, s api.Status) {
	name := r.PathValue("name")
	known := false
	for _, router := range s.Routers {
		requested := router.Name == name || config.Block(router.Name) == name
		if !requested {
			continue
		}
		known = true
		if why, ok := serves(router); !ok {
			http.Error(w, why, http.StatusServiceUnavailable)
			return
		}
	}
	if !known {
		http.Error(w, "no virtual router has this name", http.StatusNotFound)
		return
	}
	_, _ = w.Write([]byte("master\n"))
}

// serves reports whether this node is master of a virtual router and has its addresses, and if not, why.
func serves(router api.RouterStatus) (whyNot string, ok bool) {
	for _, a := range router.Addresses {
		missing := a.Present != nil && !*a.Present
		if missing {
			return string(router.State) + ", without " + a.Address, false
		}
	}
	// While the speaker is replaced, the state is unknown, and the addresses stay.
	keepsAddresses := router.State == vrrpstate.Unknown && len(router.Addresses) > 0
	if router.State != vrrpstate.Master && !keepsAddresses {
		return string(router.State), false
	}
	if router.Moved != nil && !router.Moved.Here {
		return string(router.State) + ", without " + strings.Join(router.Moved.Addresses, ", "), false
	}
	return "", true
}
