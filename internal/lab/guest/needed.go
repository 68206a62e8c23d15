package guest

import (
	"context"
	"os"
	"os/exec"

	"github.com/haldir-lb/haldir/internal/lab/guest/internal/wire"
)

// Needed tries to load ip_vs, and reports whether this machine's kernel lacks it. It returns false in the VM.
func Needed(ctx context.Context) bool {
	if !hasIPVS() {
		_ = exec.CommandContext(ctx, "modprobe", "-q", "ip_vs").Run() // hasIPVS checks the result
	}
	return !hasIPVS()
}

func hasIPVS() bool { return isFile("/proc/net/ip_vs") }

// Inside returns the release of the VM's kernel, and whether this process runs in a VM.
func Inside() (release string, inside bool) {
	release = os.Getenv(wire.MarkVariable)
	return release, release != ""
}
