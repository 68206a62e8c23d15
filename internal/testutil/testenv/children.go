package testenv

import (
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"strings"
)

// Children returns the IDs of the children of a process. It does not read /proc/PID/task/TID/children, which some
// kernels lack.
func Children(parent int) (children []int) {
	parentLine := fmt.Sprintf("\nPPid:\t%d\n", parent)
	files, _ := filepath.Glob("/proc/[0-9]*/status") // the pattern is valid
	for _, file := range files {
		status, _ := os.ReadFile(file) // empty if the process has ended
		pid, err := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil && strings.Contains(string(status), parentLine) {
			children = append(children, pid)
		}
	}
	return children
}
