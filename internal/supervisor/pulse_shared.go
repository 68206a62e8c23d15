package supervisor

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"unsafe"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/util/alarm"
)

// newSharedPulse returns a Pulse and the descriptor that gives other processes access to it.
func newSharedPulse() (*Pulse, descriptor, error) {
	fd, err := newMemory("haldir-pulse")
	if err != nil {
		return nil, 0, err
	}
	var p *Pulse
	if err = os.NewSyscallError("ftruncate", unix.Ftruncate(fd, int64(unsafe.Sizeof(beats{})))); err == nil {
		p, err = sharePulse(fd)
	}
	if err != nil {
		_ = unix.Close(fd)
		return nil, 0, err
	}
	return p, descriptor(fd), nil
}

// sharePulse opens the Pulse behind a descriptor. Its memory stays mapped until the process ends.
func sharePulse(fd int) (*Pulse, error) {
	memory, err := unix.Mmap(fd, 0, int(unsafe.Sizeof(beats{})), unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	if err != nil {
		return nil, fmt.Errorf("mapping the memory of the heartbeats: %w", os.NewSyscallError("mmap", err))
	}
	return &Pulse{beats: (*beats)(unsafe.Pointer(unsafe.SliceData(memory))), clock: Monotonic, timer: alarm.Kernel}, nil
}

// activityOf reads the states of all threads of a process. A process that has ended counts as busy, because the
// supervisor will notice its exit anyway.
func activityOf(pid int) activity {
	states := threadStates(pid)
	has := func(state string) bool { return slices.Contains(states, state) }
	switch {
	case has("t"):
		return traced
	case has("R"), has("D"), !has("S") && !has("T"):
		return busy
	}
	return asleep
}

// threadStates returns the result of StateOf for each thread of a process.
func threadStates(pid int) []string {
	threads, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/stat", pid))
	for i, stat := range threads {
		threads[i], _ = StateOf(stat)
	}
	return threads
}
