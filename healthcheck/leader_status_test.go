package healthcheck

import (
	"net/http"
	"testing"
)

func TestTheStatusCodeDeniesLeadershipInAnyWording(t *testing.T) {
	for code, want := range map[int]bool{302: true, 404: false, 500: false, 502: false, 503: true, 504: false} {
		r := judgeGRPC(t.Context(), &http.Response{StatusCode: code})
		r.Detail = "other words"
		if got := (Target{}).deniesLeadership(r); got != want {
			t.Errorf("status %d denies leadership: %v, want %v", code, got, want)
		}
	}
}
