package api

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"
)

// operator returns its requests as results.
type operator struct {
	Backend
	err error
}

func (o operator) Failover(_ context.Context, r FailoverRequest) (FailoverResult, error) {
	return FailoverResult{Refused: fmt.Sprint(r.Routers)}, o.err
}

func (o operator) Failback(context.Context, FailbackRequest) (FailoverResult, error) {
	return FailoverResult{Refused: "at home"}, o.err
}

func (o operator) Maintenance(_ context.Context, r MaintenanceRequest) (MaintenanceResult, error) {
	return MaintenanceResult{Done: r.On, Refused: r.Reason}, o.err
}

func (o operator) Reconfigure(_ context.Context, r ReconfigureRequest) (ReloadResult, error) {
	return ReloadResult{Applied: r.Previous, Changes: []string{r.Confirm.Duration().String()}}, o.err
}

func (o operator) Confirm(context.Context, ConfirmRequest) (ConfirmResult, error) {
	return ConfirmResult{Until: time.Unix(7, 0).UTC()}, o.err
}

func (o operator) Order(_ context.Context, order Order) (Server, error) {
	return Server{Service: order.Service, Real: order.Real, Weight: order.Weight}, o.err
}

func (o operator) Zero(_ context.Context, r ZeroRequest) (ZeroResult, error) {
	return ZeroResult{Services: []ZeroedService{{Service: r.Service}}}, o.err
}

func (o operator) Upgrade(context.Context) (UpgradeResult, error) {
	return UpgradeResult{Refused: "not today"}, o.err
}

func (o operator) NoteDrill(_ context.Context, n DrillNote) (DrillNote, error) { return n, o.err }

func (o operator) Checks(_ context.Context, real string) (ChecksReport, error) {
	return ChecksReport{Unknown: real}, o.err
}

func (o operator) Server(_ context.Context, service, real string) (Server, error) {
	return Server{Service: service, Real: real}, o.err
}

func TestOperatorRequestsArriveAsTheyAre(t *testing.T) {
	b := nodeBackend("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	client := NewClient(path)
	check := func(got any, err error, want any) {
		t.Helper()
		if err != nil {
			t.Error(err)
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("result (-want +got):\n%s", diff)
		}
	}

	failover, err := client.Failover(t.Context(), FailoverRequest{Routers: []string{"a", "b"}})
	check(failover, err, FailoverResult{Refused: "[a b]"})

	maintenance, err := client.Maintenance(t.Context(), MaintenanceRequest{On: true, Reason: "disk"})
	check(maintenance, err, MaintenanceResult{Done: true, Refused: "disk"})

	rollback := ReconfigureRequest{Previous: true, Confirm: MillisecondsOf(2 * time.Minute)}
	reloaded, err := client.Reconfigure(t.Context(), rollback)
	check(reloaded, err, ReloadResult{Applied: true, Changes: []string{"2m0s"}})

	confirmed, err := client.Confirm(t.Context(), ConfirmRequest{})
	check(confirmed, err, ConfirmResult{Until: time.Unix(7, 0).UTC()})

	order := Order{Service: "web", Real: "192.0.2.11", Action: "weight", Weight: 7}
	ordered, err := client.Order(t.Context(), order)
	check(ordered, err, Server{Service: "web", Real: "192.0.2.11", Weight: 7})

	zeroed, err := client.Zero(t.Context(), ZeroRequest{Service: "web"})
	check(zeroed, err, ZeroResult{Services: []ZeroedService{{Service: "web"}}})

	upgrade, err := client.Upgrade(t.Context())
	check(upgrade, err, UpgradeResult{Refused: "not today"})

	server, err := client.Server(t.Context(), "a b&c", "[2001:db8::1]:80")
	check(server, err, Server{Service: "a b&c", Real: "[2001:db8::1]:80"})

	checks, err := client.Checks(t.Context(), "[2001:db8::1]:80")
	check(checks, err, ChecksReport{Unknown: "[2001:db8::1]:80"})
}

func TestRequestBodyIsOneValue(t *testing.T) {
	b := nodeBackend("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	tests := map[string]int{
		`{"on":false}` + "\n":      http.StatusOK,
		"{}":                       http.StatusOK,
		"null":                     http.StatusBadRequest,
		`{"on":true} {"on":false}`: http.StatusBadRequest,
	}
	for body, want := range tests {
		status, _, answer := rawRequest(t, path, http.MethodPost, "/v1/maintenance", body)
		if status != want {
			t.Errorf("for %s: %d %s, want %d", body, status, answer, want)
		}
	}
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	b := nodeBackend("lvs1")
	b.Backend = operator{err: fmt.Errorf("%w: no such router", ErrInvalid)}
	path, _ := serve(t, b)
	_, err := NewClient(path).Failover(t.Context(), FailoverRequest{})
	if !errors.Is(err, ErrInvalid) || err.Error() != "invalid request: no such router" {
		t.Errorf("err = %v, want the message of the daemon", err)
	}
	tooLong := `{"routers":"` + strings.Repeat("x", maxRequest) + `"}`
	for _, body := range []string{"", "{", `{"colour":"red"}`, tooLong} {
		status, _, answer := rawRequest(t, path, http.MethodPost, "/v1/failover", body)
		if status != http.StatusBadRequest || !strings.Contains(answer, `{"error":"invalid request: `) {
			t.Errorf("for %.20q: %d %q, want %d and the reason", body, status, answer, http.StatusBadRequest)
		}
	}
}

// During an upgrade the daemon may be older than the command: it then lacks a request, or a field of one.
func TestOldDaemonIsNamed(t *testing.T) {
	b := nodeBackend("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	bodies := map[string]any{
		"from-tomorrow": nil,
		"maintenance":   map[string]int{"from_tomorrow": 1},
	}
	for request, body := range bodies {
		var r ReloadResult
		err := NewClient(path).do(t.Context(), "POST", request, body, &r)
		want := "the running daemon is too old for this command (" + request + "); nothing was changed"
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
