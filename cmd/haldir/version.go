package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
)

// versionName is the number of this version. scripts/dist reads it from haldir --version. The linker replaces it in a
// build with make VERSION=NAME.
var versionName = "0.4.0"

// release returns the version of this program, and its commit if that is known.
func release() string {
	if info, ok := debug.ReadBuildInfo(); ok {
		return versionName + ifSet(" %s", commitOf(info))
	}
	return versionName
}

// pseudoVersion matches the version that Go gives to a commit without a tag, and finds the commit in it.
var pseudoVersion = lazyregexp.New(`[-.]\d{14}-([0-9a-f]{12})$`)

// commitOf returns the commit from which a program was built, or an empty string if that is unknown.
func commitOf(info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return s.Value[:12]
		}
	}
	if match := pseudoVersion().FindStringSubmatch(info.Main.Version); match != nil { // go install MODULE@COMMIT
		return match[1]
	}
	return ""
}

type versionInfo struct {
	Release string `json:"release"`
	Go      string `json:"go"`
	Kernel  string `json:"kernel"`
	IPVS    string `json:"ip_vs"`
}

func newVersion(s *settings) *cobra.Command {
	return withFlags(&cobra.Command{
		Use:     "version",
		Short:   "Print version, commit, Go version, kernel and ip_vs",
		Example: "  haldir version --json",
		RunE: func(*cobra.Command, []string) error {
			v := versionInfo{Release: release(), Go: runtime.Version(), Kernel: kernelRelease(), IPVS: "not loaded, or missing in this kernel"}
			if data, err := os.ReadFile("/proc/net/ip_vs"); err == nil {
				first, _, _ := strings.Cut(string(data), "\n")
				v.IPVS = strings.TrimPrefix(first, "IP Virtual Server version ")
			}
			return s.print(v, fmt.Sprintf("haldir %s\n%s\nkernel %s\nip_vs  %s\n", v.Release, v.Go, v.Kernel, v.IPVS), true)
		},
	}, s.addJSON)
}

func kernelRelease() string {
	data, _ := os.ReadFile("/proc/sys/kernel/osrelease")
	return cmp.Or(strings.TrimSpace(string(data)), "unknown")
}
