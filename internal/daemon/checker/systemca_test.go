package checker

import (
	"net/http"
	"net/http/httptest"
	"net/netip"
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/healthcheck"
)

func TestAnUnknownCAGetsTheAdviceToUpgrade(t *testing.T) {
	server := httptest.NewTLSServer(http.NotFoundHandler())
	defer server.Close()
	check := target("web", netip.MustParseAddrPort(server.Listener.Addr().String()))
	check.Type = "https"
	check.Timeout = patience
	r := startChecker(t)
	r.send(KindTargets, Targets{Targets: []healthcheck.Target{check}})
	down := r.awaitVerdict("web", healthcheck.Down)
	if down.Reason != healthcheck.ReasonCertificate || !strings.Contains(down.Detail, "run haldir upgrade") {
		t.Errorf("the verdict is %+v", down)
	}
}
