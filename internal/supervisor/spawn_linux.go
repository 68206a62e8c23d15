package supervisor

import (
	"fmt"
	"os"
	"os/exec"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/capability"
	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// realtimePriority is low among the real-time priorities: it is above all ordinary processes, and
// below the kernel's threads.
const realtimePriority = 10

// speakerCapabilities are all that the speaker keeps, because it parses packets from anyone on the network. It needs
// them to open raw sockets, to join multicast groups and to use real-time scheduling.
var speakerCapabilities = capability.Of(unix.CAP_NET_ADMIN, unix.CAP_NET_RAW, unix.CAP_SYS_NICE)

// socketPair returns two connected SOCK_SEQPACKET sockets.
func socketPair() (a, b descriptor, err error) {
	fds, err := unix.Socketpair(unix.AF_UNIX, unix.SOCK_SEQPACKET|unix.SOCK_CLOEXEC, 0)
	if err != nil {
		return 0, 0, os.NewSyscallError("socketpair", err)
	}
	return descriptor(fds[0]), descriptor(fds[1]), nil
}

// startSpeaker starts cmd with few capabilities and under SCHED_RR. If the kernel refuses SCHED_RR, cmd starts without
// it, and realtimeErr holds the kernel's error. The capabilities and the scheduling policy are set on the thread
// that forks, so they apply to the child from its first instruction. The thread ends with this function.
func startSpeaker(cmd *exec.Cmd) (realtimeErr, err error) {
	osthread.Do(func() {
		const thisThread = 0
		realtime := unix.SchedAttr{
			Size:     unix.SizeofSchedAttr,
			Policy:   unix.SCHED_RR,
			Priority: realtimePriority,
		}
		realtimeErr = unix.SchedSetAttr(thisThread, &realtime, 0)
		// If a sandbox forbids this call, the speaker still has to run.
		_ = capability.Confine(speakerCapabilities)
		err = cmd.Start()
	})
	return realtimeErr, err
}

// scheduling reads the policy of a process from the kernel.
func scheduling(pid int) string {
	attr, err := unix.SchedGetAttr(pid, 0)
	switch {
	case err != nil:
		return fmt.Sprintf("unknown (%v)", err)
	case attr.Policy == unix.SCHED_RR:
		return fmt.Sprintf("round robin, real-time priority %d", attr.Priority)
	case attr.Policy == unix.SCHED_FIFO:
		return fmt.Sprintf("fifo, real-time priority %d", attr.Priority)
	}
	return fmt.Sprintf("ordinary, nice %d", attr.Nice)
}

// newMemory returns the descriptor of an empty file that exists only in memory. The name appears in /proc.
func newMemory(name string) (fd int, err error) {
	fd, err = unix.MemfdCreate(name, unix.MFD_CLOEXEC)
	return fd, os.NewSyscallError("memfd_create", err)
}
