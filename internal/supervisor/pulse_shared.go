package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/alarm"
)

// pulseSize is the size of the shared memory, in bytes.
const pulseSize = int(unsafe.Sizeof(beats{}))

// newSharedPulse returns a Pulse and the descriptor that gives other processes access to it.
func newSharedPulse() (*Pulse, descriptor, error) {
	fd, err := newMemory("haldir-pulse")
	if err != nil {
		return nil, 0, err
	}
	if err := unix.Ftruncate(fd, int64(pulseSize)); err != nil {
		_ = unix.Close(fd)
		return nil, 0, os.NewSyscallError("ftruncate", err)
	}
	p, err := mapPulse(fd)
	if err != nil {
		_ = unix.Close(fd)
		return nil, 0, err
	}
	return p, descriptor(fd), nil
}

// mapPulse opens the Pulse behind a descriptor. Its memory stays mapped until the process ends.
func mapPulse(fd int) (*Pulse, error) {
	memory, err := unix.Mmap(fd, 0, pulseSize, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("mapping the memory of the heartbeats: %w", os.NewSyscallError("mmap", err))
	}
	start := unsafe.Pointer(unsafe.SliceData(memory))
	return &Pulse{beats: (*beats)(start), clock: Monotonic, timer: alarm.Kernel}, nil
}

// activityOf reads the states of all threads of a process. A process that has ended counts as busy, because the
// supervisor will notice its exit anyway.
func activityOf(pid int) activity {
	states := threadStates(pid)
	has := func(state string) bool { return slices.Contains(states, state) }
	working := has("R") || has("D") // running, or waiting for a disk
	resting := has("S") || has("T") // sleeping, or stopped
	switch {
	case has("t"):
		return traced
	case working || !resting:
		return busy
	}
	return asleep
}

// threadStates returns the result of StateOf for each thread of a process.
func threadStates(pid int) []string {
	files, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	var states []string
	for _, file := range files {
		state, _ := StateOf(file)
		states = append(states, state)
	}
	return states
}
