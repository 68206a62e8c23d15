package testenv

import (
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Children returns the IDs of the children of a process.
func Children(parent int) []int { return childrenByParent()[parent] }

// childrenByParent reads all processes once. It doesn't use /proc/PID/task/TID/children, which some kernels lack.
func childrenByParent() map[int][]int {
	children := make(map[int][]int)
	folders, _ := filepath.Glob("/proc/[1-9]*") // the pattern is valid
	for _, folder := range folders {
		status, _ := os.ReadFile(filepath.Join(folder, "status")) // empty if the process has exited
		_, rest, _ := strings.Cut(string(status), "\nPPid:\t")
		line, _, _ := strings.Cut(rest, "\n")
		if parent, err := strconv.Atoi(line); err == nil {
			pid, _ := strconv.Atoi(filepath.Base(folder))
			children[parent] = append(children[parent], pid)
		}
	}
	return children
}
