package preflight

import (
	"errors"
	"fmt"
	"io/fs"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// MaskKeepalived is the command that stops keepalived and keeps it from starting again.
const MaskKeepalived = "systemctl mask --now keepalived"

// checkKeepalived warns if keepalived is stopped now, but would start at the next boot and add one of our VIPs. A
// keepalived that's running is left to the doctor. root is the host's file system.
func checkKeepalived(cfg *config.Config, root fs.FS, startsAtBoot func(unit string) bool) config.Diagnostics {
	theirs, err := keepalived.AddedAddresses(root)
	shared := slicesx.Filter(cfg.VIPs(), func(vip netip.Addr) bool { return slices.Contains(theirs, vip) })
	unreadable := err != nil && !errors.Is(err, fs.ErrNotExist)
	if len(shared) == 0 && !unreadable {
		return nil
	}
	if !startsAtBoot("keepalived.service") {
		return nil
	}

	const enabled = "keepalived is stopped but still enabled"
	message := fmt.Sprintf("%s, and haldir can't tell whether its config has one of these VIPs: %v%s",
		enabled, err, phrase.Remedy("if it does, run "+MaskKeepalived))
	if len(shared) > 0 {
		const maxListed = 5
		message = fmt.Sprintf("%s, and %s has %s, so both nodes could hold the VIP after the next boot%s",
			enabled, keepalived.DefaultPath, phrase.List(slicesx.Map(shared, netip.Addr.String), maxListed),
			phrase.Remedy(MaskKeepalived))
	}
	return config.Diagnostics{{File: cfg.Files[0], Message: message}}
}
