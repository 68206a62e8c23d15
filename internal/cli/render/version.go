package render

import (
	"fmt"
)

// VersionInfo is the output of haldir version.
type VersionInfo struct {
	Release string `json:"release"`
	Go      string `json:"go"`
	Kernel  string `json:"kernel"`
	IPVS    string `json:"ip_vs"`
}

// Version formats the versions.
func Version(v VersionInfo) string {
	return fmt.Sprintf("haldir %s\n%s\nkernel %s\nip_vs  %s\n", v.Release, v.Go, v.Kernel, v.IPVS)
}
