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

func (o operator) Readers(context.Context) (string, error) { return "", o.err }

func (o operator) Failover(_ context.Context, r FailoverRequest) (FailoverResult, error) {
	return FailoverResult{Refused: fmt.Sprint(r.Routers)}, o.err
}

func (o operator) Failback(context.Context) (FailoverResult, error) {
	return FailoverResult{Refused: "at home"}, o.err
}

func (o operator) Maintenance(_ context.Context, r MaintenanceRequest) (MaintenanceResult, error) {
	return MaintenanceResult{Done: r.On, Refused: r.Reason}, o.err
}

func (o operator) Reconfigure(_ context.Context, r ReconfigureRequest) (ReloadResult, error) {
	return ReloadResult{Applied: r.Previous, Changes: []string{r.Confirm.Duration().String()}}, o.err
}

func (o operator) Confirm(context.Context) (ConfirmResult, error) {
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
	b := node("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	failover, err := NewClient(path).Failover(t.Context(), FailoverRequest{Routers: []string{"a", "b"}})
	if diff := cmp.Diff(FailoverResult{Refused: "[a b]"}, failover); diff != "" || err != nil {
		t.Errorf("%v, result (-want +got):\n%s", err, diff)
	}
	maintenance, err := NewClient(path).Maintenance(t.Context(), MaintenanceRequest{On: true, Reason: "disk"})
	if diff := cmp.Diff(MaintenanceResult{Done: true, Refused: "disk"}, maintenance); diff != "" || err != nil {
		t.Errorf("%v, result (-want +got):\n%s", err, diff)
	}
	rollback := ReconfigureRequest{Previous: true, Confirm: Of(2 * time.Minute)}
	reloaded, err := NewClient(path).Reconfigure(t.Context(), rollback)
	if diff := cmp.Diff(ReloadResult{Applied: true, Changes: []string{"2m0s"}}, reloaded); diff != "" || err != nil {
		t.Errorf("%v, result (-want +got):\n%s", err, diff)
	}
	confirmed, err := NewClient(path).Confirm(t.Context())
	if diff := cmp.Diff(ConfirmResult{Until: time.Unix(7, 0).UTC()}, confirmed); diff != "" || err != nil {
		t.Errorf("%v, result (-want +got):\n%s", err, diff)
	}
	order := Order{Service: "web", Real: "192.0.2.11", Action: "weight", Weight: 7}
	ordered, err := NewClient(path).Order(t.Context(), order)
	if diff := cmp.Diff(Server{Service: "web", Real: "192.0.2.11", Weight: 7}, ordered); diff != "" || err != nil {
		t.Errorf("%v, server (-want +got):\n%s", err, diff)
	}
	zeroed, err := NewClient(path).Zero(t.Context(), ZeroRequest{Service: "web"})
	if diff := cmp.Diff(ZeroResult{Services: []ZeroedService{{Service: "web"}}}, zeroed); diff != "" || err != nil {
		t.Errorf("%v, zeroed (-want +got):\n%s", err, diff)
	}
	upgrade, err := NewClient(path).Upgrade(t.Context())
	if diff := cmp.Diff(UpgradeResult{Refused: "not today"}, upgrade); diff != "" || err != nil {
		t.Errorf("%v, result (-want +got):\n%s", err, diff)
	}
	server, err := NewClient(path).Server(t.Context(), "a b&c", "[2001:db8::1]:80")
	if diff := cmp.Diff(Server{Service: "a b&c", Real: "[2001:db8::1]:80"}, server); diff != "" || err != nil {
		t.Errorf("%v, server (-want +got):\n%s", err, diff)
	}
	checks, err := NewClient(path).Checks(t.Context(), "[2001:db8::1]:80")
	diff := cmp.Diff(ChecksReport{Unknown: "[2001:db8::1]:80"}, checks)
	if diff != "" || err != nil {
		t.Errorf("%v, checks (-want +got):\n%s", err, diff)
	}
}

func TestRequestBodyIsOneValue(t *testing.T) {
	b := node("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	tests := map[string]int{
		`{"on":false}` + "\n":      http.StatusOK,
		"{}":                       http.StatusOK,
		"null":                     http.StatusBadRequest,
		`{"on":true} {"on":false}`: http.StatusBadRequest,
	}
	for body, want := range tests {
		status, _, answer := ask(t, path, http.MethodPost, "/v1/maintenance", body)
		if status != want {
			t.Errorf("for %s: %d %s, want %d", body, status, answer, want)
		}
	}
}

func TestInvalidRequestsAreRefused(t *testing.T) {
	b := node("lvs1")
	b.Backend = operator{err: fmt.Errorf("%w: no such router", ErrInvalid)}
	path, _ := serve(t, b)
	_, err := NewClient(path).Failover(t.Context(), FailoverRequest{})
	if !errors.Is(err, ErrInvalid) || err.Error() != "invalid request: no such router" {
		t.Errorf("err = %v, want the message of the daemon", err)
	}
	for _, body := range []string{"", "{", `{"colour":"red"}`, `{"routers":"` + strings.Repeat("x", maxRequest) + `"}`} {
		status, _, answer := ask(t, path, http.MethodPost, "/v1/failover", body)
		if status != http.StatusBadRequest || !strings.Contains(answer, `{"error":"invalid request: `) {
			t.Errorf("for %.20q: %d %q, want %d and the reason", body, status, answer, http.StatusBadRequest)
		}
	}
}

// During an upgrade the daemon may be older than the command: it then lacks a request, or a field of one.
func TestOldDaemonIsNamed(t *testing.T) {
	b := node("lvs1")
	b.Backend = operator{}
	path, _ := serve(t, b)
	for request, body := range map[string]any{"from-tomorrow": nil, "maintenance": map[string]int{"from_tomorrow": 1}} {
		var r ReloadResult
		err := NewClient(path).do(t.Context(), "POST", request, body, &r)
		want := "the running daemon is too old for this command (" + request + "); nothing was changed"
		if err == nil || !strings.HasPrefix(err.Error(), want) {
			t.Errorf("%v, want %q", err, want)
		}
	}
}
