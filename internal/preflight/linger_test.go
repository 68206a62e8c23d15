package preflight

import (
	"errors"
	"io/fs"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/relay"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

func TestLingerNeedsTheKernelOnlyIfItIsSet(t *testing.T) {
	lack := errors.New("no dup")
	tests := []struct {
		linger         time.Duration
		refusal        error
		errs, warnings int
	}{
		{linger: 0, refusal: lack},
		{linger: time.Second},
		{linger: time.Second, refusal: lack, errs: 1},
		{linger: time.Second, refusal: fs.ErrPermission, warnings: 1},
		{linger: time.Second, refusal: relay.ErrForbidden, warnings: 1},
	}
	for _, c := range tests {
		cfg := configtest.Pair("lvs1")
		cfg.VRRP[0].Linger = c.linger
		errs, warnings := LacksLinger(cfg, func() error { return c.refusal })
		if len(errs) != c.errs || len(warnings) != c.warnings {
			t.Errorf("%+v: errors %v, doubts %v", c, errs, warnings)
		}
	}
}

func TestOnlyARefusalRulesOutLinger(t *testing.T) {
	tests := map[error]bool{nil: true, fs.ErrPermission: true, relay.ErrForbidden: false, errors.New("no dup"): false}
	for trial, want := range tests {
		if got := MayLinger(trial); got != want {
			t.Errorf("%v: got %v", trial, got)
		}
	}
}
