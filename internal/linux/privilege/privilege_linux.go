package privilege

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Check returns an error unless this process may change addresses and open raw sockets.
func Check() error {
	own, err := capability.Read()
	if err != nil {
		return fmt.Errorf("reading the capabilities of this process: %w", err)
	}
	var missing []string
	if !own.Effective.Has(unix.CAP_NET_ADMIN) {
		missing = append(missing, "CAP_NET_ADMIN")
	}
	if !own.Effective.Has(unix.CAP_NET_RAW) {
		missing = append(missing, "CAP_NET_RAW")
	}
	if len(missing) > 0 {
		return fmt.Errorf("not enough privilege: missing %s%s",
			strings.Join(missing, " and "), phrase.Remedy("run haldir as root or with these capabilities"))
	}
	return nil
}
