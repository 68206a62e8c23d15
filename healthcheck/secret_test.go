package healthcheck

import (
	"fmt"
	"io"
	"net"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestResultQuotesNoReplyIfTheCheckSendsASecret(t *testing.T) {
	const token = "S3CR3T"
	echo := listen(t, func(conn *net.TCPConn) {
		_, _ = io.CopyN(conn, conn, int64(len(token)))
		_ = conn.Close()
	})
	web := serveHTTP(t, func(w http.ResponseWriter, r *http.Request) {
		sent := r.Header.Get("X-Token")
		w.Header().Set("Location", "/login?token="+sent)
		w.WriteHeader(http.StatusFound)
		fmt.Fprint(w, sent)
	})
	expecting := func(e HTTPExpect) Target {
		spec := HTTP{Headers: map[string]string{"X-Token": token}, Expect: e}
		return Target{Type: "http", Address: web, Options: Encode(spec)}
	}
	found := []StatusRange{{Low: http.StatusFound, High: http.StatusFound}}
	tests := map[string]struct {
		target Target
		detail string
	}{
		"tcp": {
			target: Target{Type: "tcp", Address: echo, Options: Encode(TCP{Send: Hex(token), Expect: Hex("OK")})},
			detail: hiddenDetail,
		},
		"redirect": {expecting(HTTPExpect{}), "status 302"},
		"header":   {expecting(HTTPExpect{Status: found, Headers: map[string]string{"Location": "/"}}), hiddenDetail},
		"body":     {expecting(HTTPExpect{Status: found, Body: "OK"}), hiddenDetail},
	}
	for name, test := range tests {
		target := test.target
		target.ID = name
		target.Every = time.Second
		target.Timeout = testenv.Patience
		target.Rise = 1
		target.Fall = 1
		run := func() Result {
			check, err := checkerCache{}.prepare(target)
			testenv.Must(t, err)
			return check(t.Context(), time.Now(), target)
		}

		quoting := run()
		if !strings.Contains(quoting.Detail, token) {
			t.Errorf("%s: the server does not repeat the token: %+v", name, quoting)
		}
		target.Secret = true
		got := run()
		if got.Outcome != Fail || got.Reason != quoting.Reason || got.Detail != test.detail {
			t.Errorf("%s: %+v, want the reason %q and the detail %q", name, got, quoting.Reason, test.detail)
		}
	}
}
