package daemon

import (
	"os"
	"runtime"
	"strconv"
)

// The Go runtime needs about 25 kB for each processor that a process starts with, and a second processor wakes a
// further thread for each event. So a child starts with few, and then uses one or all, as its configuration needs.
const (
	startProcessors = 2
	// processorsVariable tells a child how many processors the node may use.
	processorsVariable = "HALDIR_PROCESSORS"
)

// processorEnvironment returns the variables for a child of a node that may use so many processors. The programs of
// the operator do not inherit them, because package script gives those an environment of their own.
func processorEnvironment(all int) []string {
	return []string{
		"GOMAXPROCS=" + strconv.Itoa(min(all, startProcessors)),
		processorsVariable + "=" + strconv.Itoa(all),
	}
}

// processorSwitch returns a function that lets this child use one processor, or all.
func processorSwitch() func(one bool) {
	all, err := strconv.Atoi(os.Getenv(processorsVariable))
	if err != nil { // the supervisor is of an older version, which sets no limit
		all = runtime.GOMAXPROCS(0)
	}
	return func(one bool) {
		if one {
			runtime.GOMAXPROCS(1)
		} else {
			runtime.GOMAXPROCS(all)
		}
	}
}
