package cli

import (
	"cmp"
	"os"
	"runtime"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/cli/render"
)

func newVersion(out output, release string) *cobra.Command {
	cmd := &cobra.Command{
		Use:   "version",
		Short: "Show the haldir, Go, kernel and IPVS versions",
		Long: `Show haldir's version and commit, the Go version it was built with, and the kernel and IPVS
versions on this host.`,
		Example: `  haldir version
  haldir version --json`,
		RunE: func(*cobra.Command, []string) error {
			v := render.VersionInfo{
				Release: release,
				Go:      runtime.Version(),
				Kernel:  kernelRelease(),
				IPVS:    "not loaded, or missing in this kernel",
			}
			if data, err := os.ReadFile("/proc/net/ip_vs"); err == nil {
				first, _, _ := strings.Cut(string(data), "\n")
				v.IPVS = strings.TrimPrefix(first, "IP Virtual Server version ")
			}
			const success = true
			return out.print(v, render.Version(v), success)
		},
	}
	return withFlags(cmd, out.addJSON)
}

func kernelRelease() string {
	data, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return cmp.Or(strings.TrimSpace(string(data)), "unknown")
}
