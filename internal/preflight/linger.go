package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/linux/relay"
)

// LacksLinger returns an error if one of this node's virtual routers requires linger and the kernel lacks it. try
// tests the kernel, as relay.Try does. Without the privileges for that test, LacksLinger returns a warning instead. It
// also only warns in an unprivileged container that can't linger, because haldir must still start there after the
// container's host has been updated.
func LacksLinger(cfg *config.Config, try func() error) (errs, warnings config.Diagnostics) {
	i := slices.IndexFunc(cfg.VRRP, func(v config.VRRP) bool {
		return v.RunsHere() && v.RequiresLinger()
	})
	if i < 0 {
		return nil, nil
	}
	err := try()
	if err == nil {
		return nil, nil
	}
	block := cfg.VRRP[i]
	found := config.Diagnostic{
		Path:    fmt.Sprintf("vrrp %q linger", block.Name),
		Value:   strconv.Quote(block.Linger.String()),
		Message: err.Error(),
	}
	if len(cfg.Files) > 0 {
		found.File = cfg.Files[0]
	}
	if errors.Is(err, relay.ErrForbidden) {
		return nil, config.Diagnostics{found}
	}
	if errors.Is(err, fs.ErrPermission) {
		found.Message = "cannot tell whether this kernel supports linger: " + found.Message
		return nil, config.Diagnostics{found}
	}
	return config.Diagnostics{found}, nil
}

// MayLinger reports whether this host might be able to linger, given the result of relay.Try. A trial that failed for
// lack of privileges proves nothing, so the answer is then true.
func MayLinger(trial error) bool {
	untried := errors.Is(trial, fs.ErrPermission) && !errors.Is(trial, relay.ErrForbidden)
	return trial == nil || untried
}
