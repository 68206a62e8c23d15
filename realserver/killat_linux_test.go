package realserver

import (
	"fmt"
	"os/exec"
	"runtime"
	"syscall"
	"unsafe"

	"golang.org/x/net/bpf"
	"golang.org/x/sys/unix"
)

// changingSyscalls lists the system calls with which this package can change the host.
var changingSyscalls = []uint32{
	unix.SYS_WRITE, unix.SYS_WRITEV, unix.SYS_PWRITE64, unix.SYS_SENDTO, unix.SYS_SENDMSG, unix.SYS_SENDMMSG,
	unix.SYS_OPENAT, unix.SYS_RENAMEAT, unix.SYS_UNLINKAT, unix.SYS_MKDIRAT, unix.SYS_FTRUNCATE, unix.SYS_FSYNC,
}

// becomeKillable stops this process at each system call in changingSyscalls, so that killAt in its parent can
// kill it there. Without killAt these calls fail.
func becomeKillable() error {
	loadCallNumber := bpf.LoadAbsolute{Off: 0, Size: 4}
	program := []bpf.Instruction{loadCallNumber}
	for _, number := range changingSyscalls {
		program = append(program,
			bpf.JumpIf{Cond: bpf.JumpEqual, Val: number, SkipFalse: 1},
			bpf.RetConstant{Val: unix.SECCOMP_RET_TRACE})
	}
	program = append(program, bpf.RetConstant{Val: unix.SECCOMP_RET_ALLOW})
	raw, err := bpf.Assemble(program)
	if err != nil {
		return err
	}
	firstInstruction := (*unix.SockFilter)(unsafe.Pointer(&raw[0]))
	filter := unix.SockFprog{Len: uint16(len(raw)), Filter: firstInstruction}
	_, _, errno := unix.Syscall(unix.SYS_SECCOMP,
		unix.SECCOMP_SET_MODE_FILTER, unix.SECCOMP_FILTER_FLAG_TSYNC, uintptr(unsafe.Pointer(&filter)))
	if errno != 0 {
		return fmt.Errorf("filtering system calls: %w", errno)
	}
	return nil
}

// killAt runs cmd, which must call becomeKillable, in the calling thread's namespace, and kills it when
// it enters the nth system call that may change something. If there are fewer such calls,
// killAt returns false, and cmd must succeed.
//
// Call it with nth = 1, 2, ... until it returns false. That covers every intermediate state,
// because nothing changes between two such calls.
func killAt(cmd *exec.Cmd, nth int) (killed bool, err error) {
	runtime.LockOSThread() // ptrace works only on this thread
	defer runtime.UnlockOSThread()
	cmd.SysProcAttr = &syscall.SysProcAttr{Ptrace: true}
	if err := cmd.Start(); err != nil {
		return false, err
	}
	pid := cmd.Process.Pid
	defer func() { _ = cmd.Process.Release() }()
	seen := 0
	begun := false
	for {
		var status unix.WaitStatus
		tid, err := unix.Wait4(-1, &status, unix.WALL|unix.WNOTHREAD, nil)
		if err == unix.EINTR {
			continue
		}
		if err != nil {
			return killed, fmt.Errorf("waiting: %w", err)
		}
		if status.Exited() || status.Signaled() {
			if tid != pid {
				continue // a thread
			}
			if !killed && status.ExitStatus() != 0 {
				return false, fmt.Errorf("the process ended with status %d, signal %v", status.ExitStatus(), status.Signal())
			}
			return killed, nil
		}
		signal := 0
		stop := status.StopSignal()
		switch {
		case !begun: // the first stop, after exec
			begun = true
			const options = unix.PTRACE_O_TRACESECCOMP | unix.PTRACE_O_TRACECLONE | unix.PTRACE_O_EXITKILL
			if err := unix.PtraceSetOptions(pid, options); err != nil {
				return false, fmt.Errorf("setting options: %w", err)
			}
		case status.TrapCause() == unix.PTRACE_EVENT_SECCOMP:
			changes, err := callChangesHost(tid)
			if err != nil && err != unix.ESRCH {
				return false, fmt.Errorf("reading a system call: %w", err)
			}
			if changes {
				seen++
			}
			if changes && seen == nth {
				killed = true
				if err := unix.Kill(pid, unix.SIGKILL); err != nil {
					return false, err
				}
			}
		case stop != unix.SIGTRAP && stop != unix.SIGSTOP:
			signal = int(stop) // deliver it: the Go runtime sends itself signals
		}
		err = unix.PtraceCont(tid, signal)
		if err != nil && err != unix.ESRCH { // ESRCH means that the thread has died
			return false, fmt.Errorf("continuing: %w", err)
		}
	}
}

// callInfo is the beginning of struct ptrace_syscall_info for seccomp.
type callInfo struct {
	op     uint8
	_      [3]byte
	arch   uint32
	ip, sp uint64
	nr     uint64
	args   [6]uint64
}

// callChangesHost reports whether the current system call of a stopped thread changes something.
func callChangesHost(tid int) (bool, error) {
	const getSyscallInfo = 0x420e
	var info callInfo
	_, _, errno := syscall.Syscall6(syscall.SYS_PTRACE,
		getSyscallInfo, uintptr(tid), unsafe.Sizeof(info), uintptr(unsafe.Pointer(&info)), 0, 0)
	if errno != 0 {
		return false, errno
	}
	switch info.nr {
	case unix.SYS_OPENAT:
		flags := info.args[2]
		return flags&(unix.O_CREAT|unix.O_TRUNC) != 0, nil
	case unix.SYS_WRITE:
		const stderr = 2
		fd := info.args[0]
		return fd > stderr, nil // output changes nothing
	case unix.SYS_SENDTO:
		message := uintptr(info.args[1])
		return !isDumpRequest(tid, message), nil
	case unix.SYS_SENDMSG:
		// The first struct iovec begins with the address of the message.
		header := uintptr(info.args[1])
		const vectorAt = unsafe.Offsetof(unix.Msghdr{}.Iov)
		vector := peekWord(tid, header+vectorAt)
		message := peekWord(tid, vector)
		return !isDumpRequest(tid, message), nil
	}
	return true, nil
}

// isDumpRequest reports whether the netlink message at an address of the thread only requests a list.
func isDumpRequest(tid int, message uintptr) bool {
	const flagsAt = 6 // in struct nlmsghdr
	word := peekWord(tid, message+flagsAt)
	flags := uint16(word) // the first two bytes, on a little-endian machine
	// NLM_F_DUMP has the same bits as NLM_F_REPLACE|NLM_F_EXCL.
	lists := flags&unix.NLM_F_DUMP == unix.NLM_F_DUMP
	creates := flags&unix.NLM_F_CREATE != 0
	return lists && !creates
}

// peekWord returns the word at an address of the thread, or 0 if it is unreadable.
func peekWord(tid int, at uintptr) (word uintptr) {
	firstByte := (*byte)(unsafe.Pointer(&word))
	bytes := unsafe.Slice(firstByte, unsafe.Sizeof(word))
	if _, err := unix.PtracePeekData(tid, at, bytes); err != nil {
		return 0
	}
	return word
}
