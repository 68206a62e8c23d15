package main

import (
	"cmp"
	"fmt"
	"os"
	"runtime"
	"runtime/debug"
	"strings"

	"github.com/spf13/cobra"
)

// versionName is set by the linker for a release.
var versionName = development

const development = "development"

// release is the version and commit of this binary.
func release() string {
	info, ok := debug.ReadBuildInfo()
	if !ok {
		return versionName
	}
	return releaseOf(versionName, info)
}

// releaseOf returns the version that the linker set, with the commit if it is known. A binary built by `go install` has
// no version from the linker, so the recorded module version is used instead.
func releaseOf(linked string, info *debug.BuildInfo) string {
	for _, s := range info.Settings {
		if s.Key == "vcs.revision" && len(s.Value) >= 12 {
			return linked + " " + s.Value[:12]
		}
	}
	if v := info.Main.Version; linked == development && v != "" && v != "(devel)" {
		return v
	}
	return linked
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
