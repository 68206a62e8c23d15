package memlock

import (
	"fmt"
	"io/fs"
	"math"
	"os"
	"path"
	"slices"
	"strings"
)

// unlimited stands for a limit that is not set, or cannot be read.
const unlimited = math.MaxUint64

// memoryLimit returns how many bytes the machine and the cgroups of this process allow it at most.
func memoryLimit(root fs.FS) uint64 {
	limit := uint64(unlimited)
	if kib := readLimit(root, "proc/meminfo", "MemTotal: %d kB"); kib != unlimited {
		limit = kib << 10
	}
	mount := "sys/fs/cgroup"
	if entries, _ := fs.ReadDir(root, mount); len(entries) == 0 { // "ip netns exec" hides the cgroups
		mount = fmt.Sprintf("proc/%d/root/%s", os.Getppid(), mount)
	}
	memberships, _ := fs.ReadFile(root, "proc/self/cgroup") // a kernel without cgroups has no such file
	for membership := range strings.Lines(string(memberships)) {
		for _, file := range limitFiles(membership) {
			limit = min(limit, readLimit(root, path.Join(mount, file), "%d"))
		}
	}
	return limit
}

// limitFiles returns the files that may limit the memory of a cgroup, given as a line of /proc/self/cgroup. They
// include those of its ancestors. In a container, the topmost of these is the container's own cgroup.
func limitFiles(membership string) (files []string) {
	_, membership, _ = strings.Cut(strings.TrimSpace(membership), ":")
	controllers, group, _ := strings.Cut(membership, ":")
	var names []string
	switch {
	case controllers == "": // cgroup v2
		names = []string{"memory.max", "memory.high"}
	case slices.Contains(strings.Split(controllers, ","), "memory"):
		names = []string{"memory.limit_in_bytes"}
	}
	folder := controllers
	for step := range strings.SplitSeq(group, "/") {
		folder = path.Join(folder, step)
		for _, name := range names {
			files = append(files, path.Join(folder, name))
		}
	}
	return files
}

// readLimit returns the number at the start of a file. A missing file is unlimited, and so is the word "max".
func readLimit(root fs.FS, file, format string) (limit uint64) {
	text, _ := fs.ReadFile(root, file)
	if _, err := fmt.Sscanf(string(text), format, &limit); err != nil {
		return unlimited
	}
	return limit
}
