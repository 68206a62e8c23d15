package linger

import (
	"fmt"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// TooLong returns an error for each linger that the config next changes to more than another node can relay.
func TooLong(v nodeview.View, next *config.Config) (errs config.Diagnostics) {
	for _, block := range next.VRRP {
		unchanged := func(b config.VRRP) bool { return b.Name == block.Name && b.Linger == block.Linger }
		if err := checkLong(v, &block); err != nil && !slices.ContainsFunc(v.Config.VRRP, unchanged) {
			found := config.Diagnostic{
				Path:    fmt.Sprintf("vrrp %q linger", block.Name),
				Value:   strconv.Quote(block.Linger.String()),
				Message: err.Error(),
			}
			if len(next.Files) > 0 {
				found.File = next.Files[0]
			}
			errs = append(errs, found)
		}
	}
	return errs
}

// checkLong returns an error if router's configured linger is longer than another node can relay.
func checkLong(v nodeview.View, router *config.VRRP) error {
	if router.Linger <= config.ShortLinger {
		return nil
	}
	for _, p := range v.Alive() {
		if !p.LongLingers && p.Router(router.Name).Name != "" {
			return fmt.Errorf("%s runs haldir %s, which can't relay a linger of more than a minute%s",
				p.Node, p.Release, phrase.Remedyf("upgrade %s first", p.Node))
		}
	}
	return nil
}
