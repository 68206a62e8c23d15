package privilege

import (
	"fmt"
	"strings"

	"golang.org/x/sys/unix"
)

// Check returns an error unless this process may change addresses and open raw sockets.
func Check() error {
	header := unix.CapUserHeader{Version: unix.LINUX_CAPABILITY_VERSION_3}
	var data [2]unix.CapUserData // for the capabilities from 0 to 31, and from 32
	if err := unix.Capget(&header, &data[0]); err != nil {
		return fmt.Errorf("reading the capabilities of this process: %w", err)
	}
	effective := data[0].Effective
	has := func(capability int) bool { return effective&(1<<capability) != 0 }
	var missing []string
	if !has(unix.CAP_NET_ADMIN) {
		missing = append(missing, "CAP_NET_ADMIN")
	}
	if !has(unix.CAP_NET_RAW) {
		missing = append(missing, "CAP_NET_RAW")
	}
	if len(missing) > 0 {
		return fmt.Errorf("not enough privilege: missing %s (remedy: run haldir as root or with these capabilities)",
			strings.Join(missing, " and "))
	}
	return nil
}
