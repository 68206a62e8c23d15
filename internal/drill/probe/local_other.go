//go:build !linux

package probe

import (
	"context"
	"errors"
	"fmt"

	"github.com/haldir-lb/haldir/internal/drill/report"
)

// On returns a probe that works on Linux only.
func On(s Standby) Prober { return newLocal(s) }

type local struct{}

func newLocal(Standby) *local { return &local{} }

func (*local) finish([]exchange) (report.Clients, error) {
	return report.Clients{}, errors.ErrUnsupported
}

func (*local) Start(context.Context, Options) error {
	return fmt.Errorf("a probe needs Linux: %w", errors.ErrUnsupported)
}

func (*local) Progress() Progress { return Progress{} }

func (*local) BeforeReturn() {}

func (*local) Stop(context.Context) (report.Clients, []report.Clock, error) {
	return report.Clients{}, nil, errors.ErrUnsupported
}
