package director

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
)

// deafHost cannot listen on its interfaces.
type deafHost struct {
	apply.Host
	err error
}

func (h deafHost) Claims(context.Context, string, func(netip.Addr) bool, func(arp.Claim)) error {
	return h.err
}

// Interfaces that never receive announcements, such as lo, cause no warning.
func TestDeafInterfaceCausesOneWarning(t *testing.T) {
	tests := []struct {
		err  error
		want int
	}{
		{errors.New("no such interface"), 1},
		{fmt.Errorf("listening: %w", arp.ErrNoARP), 0},
	}
	for _, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			var log bytes.Buffer
			logger := slog.New(slog.NewTextHandler(&log, nil))
			d := New(Options{Host: deafHost{err: test.err}, Log: logger})
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			d.listeners.claims.listen(ctx, "eth0")
			if got := bytes.Count(log.Bytes(), []byte("\n")); got != test.want {
				t.Errorf("%v: %d lines of log in a minute, want %d:\n%s", test.err, got, test.want, &log)
			}
		})
	}
}
