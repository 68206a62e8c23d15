package api

import (
	"context"
	_ "embed"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"os"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// api routes the requests that a server handles.
type api struct {
	*http.ServeMux
	log *slog.Logger
}

func newAPI(log *slog.Logger) api {
	a := api{ServeMux: http.NewServeMux(), log: log}
	a.HandleFunc("/", func(w http.ResponseWriter, r *http.Request) {
		refuse(w, http.StatusNotFound, fmt.Sprintf("no such request: %s %s", r.Method, r.URL.Path))
	})
	return a
}

// endpoint handles a request, and returns the value to send as JSON.
type endpoint func(context.Context, *http.Request) (any, error)

// register adds the handler of a request, which may take at most the timeout.
func (a api) register(pattern string, timeout time.Duration, do endpoint) {
	handler := http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body, err := do(r.Context(), r)
		respond(w, a.log, body, err)
	})
	timed := http.TimeoutHandler(handler, timeout, `{"error":"the request took too long"}`)
	a.HandleFunc(pattern, func(w http.ResponseWriter, r *http.Request) {
		// The response may start as late as the timeout, so writing it may take longer.
		deadline := time.Now().Add(timeout + requestTimeout)
		_ = http.NewResponseController(w).SetWriteDeadline(deadline)
		timed.ServeHTTP(w, r)
	})
}

// OpenAPI describes the API, and what the status page reads. A test of package web compares it with the handlers.
//
//go:embed openapi.json
var OpenAPI []byte

// routes returns the handler of all requests.
func routes(backend Backend, log *slog.Logger) http.Handler {
	a := newAPI(log)
	a.register("GET /"+Version+"/status", requestTimeout, withoutBody(backend.Status))
	a.register("POST /"+Version+"/reload", requestTimeout, withoutBody(backend.Reload))
	a.register("POST /"+Version+"/reconfigure", HandoverBound, withBody(maxExchange, backend.Reconfigure))
	a.register("POST /"+Version+"/confirm", HandoverBound, withOptionalBody(maxRequest, backend.Confirm))
	a.register("POST /"+Version+"/failover", HandoverBound, withBody(maxRequest, backend.Failover))
	a.register("POST /"+Version+"/failback", HandoverBound, withOptionalBody(maxRequest, backend.Failback))
	a.register("POST /"+Version+"/maintenance", HandoverBound, withBody(maxRequest, backend.Maintenance))
	a.register("POST /"+Version+"/order", requestTimeout, withBody(maxRequest, backend.Order))
	a.register("POST /"+Version+"/machine", requestTimeout, withBody(maxRequest, backend.Machine))
	a.register("GET /"+Version+"/members", requestTimeout, withMembersRequest(backend.Members))
	a.register("POST /"+Version+"/zero", requestTimeout, withBody(maxRequest, backend.Zero))
	a.register("POST /"+Version+"/drill", requestTimeout, withBody(maxRequest, backend.NoteDrill))
	a.register("POST /"+Version+"/token", requestTimeout, withBody(maxRequest, backend.Token))
	a.register("POST /"+Version+"/upgrade", requestTimeout, withoutBody(backend.Upgrade))
	a.register("GET /"+Version+"/server", requestTimeout, func(ctx context.Context, r *http.Request) (any, error) {
		return backend.Server(ctx, r.FormValue("service"), r.FormValue("real"))
	})
	a.register("GET /"+Version+"/events", requestTimeout, func(ctx context.Context, r *http.Request) (any, error) {
		request, err := ParseEventsRequest(r.URL.Query())
		if err != nil {
			return nil, err
		}
		return backend.Events(ctx, request)
	})
	a.register("GET /"+Version+"/checks", requestTimeout, func(ctx context.Context, r *http.Request) (any, error) {
		return backend.Checks(ctx, r.FormValue("real"))
	})
	a.HandleFunc("GET /"+Version+"/openapi.json", func(w http.ResponseWriter, _ *http.Request) {
		write(w, http.StatusOK, OpenAPI)
	})
	return a
}

// authorize refuses changes by anyone but root and the user of this process. Others may only read.
func authorize(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Method != http.MethodGet && !isPrivileged(CallerOf(r.Context()).User) {
			refuse(w, http.StatusForbidden, "users other than root can only read"+phrase.Remedy("run this as root"))
			return
		}
		next.ServeHTTP(w, r)
	})
}

// isPrivileged reports whether a user is root or the user of this process.
func isPrivileged(user string) bool {
	const rootUID = 0
	ownUID := uint32(os.Geteuid())
	return user == userName(rootUID) || user == userName(ownUID)
}

// withoutBody handles a request without parameters.
func withoutBody[Result any](do func(context.Context) (Result, error)) endpoint {
	return func(ctx context.Context, _ *http.Request) (any, error) { return do(ctx) }
}

// withOptionalBody is like withBody, but treats a request without a body as the zero Request.
func withOptionalBody[Request, Result any](limit int64, do func(context.Context, Request) (Result, error)) endpoint {
	decode := withBody(limit, do)
	return func(ctx context.Context, r *http.Request) (any, error) {
		if r.ContentLength == 0 {
			var request Request
			return do(ctx, request)
		}
		return decode(ctx, r)
	}
}

// withBody decodes a request body of at most limit bytes, and passes it to a method of the backend.
func withBody[Request, Result any](limit int64, do func(context.Context, Request) (Result, error)) endpoint {
	return func(ctx context.Context, r *http.Request) (any, error) {
		var request *Request
		decoder := json.NewDecoder(http.MaxBytesReader(nil, r.Body, limit))
		decoder.DisallowUnknownFields()
		if err := decoder.Decode(&request); err != nil {
			return nil, fmt.Errorf("%w: %w", ErrInvalid, err)
		}
		if request == nil {
			return nil, fmt.Errorf("%w: null is not a request", ErrInvalid)
		}
		if _, err := decoder.Token(); !errors.Is(err, io.EOF) {
			return nil, fmt.Errorf("%w: unexpected data after the JSON value", ErrInvalid)
		}
		return do(ctx, *request)
	}
}
