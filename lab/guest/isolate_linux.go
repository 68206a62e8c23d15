package guest

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/haldir-lb/haldir/internal/util/osthread"
)

// isolate protects QEMU from the terminal's signals, and ends it with this process.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// background runs fn with the lowest priority, which the programs that it starts inherit.
func background(fn func()) {
	osthread.Do(func() {
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, 19) // 0 is this thread
		fn()
	})
}

// foreground gives this thread and a process group the priority of the main thread.
func foreground(group int) {
	const highest = 20 // the kernel returns 20 - nice
	left, err := syscall.Getpriority(syscall.PRIO_PROCESS, os.Getpid())
	if err != nil {
		return
	}
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, 0, highest-left)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, group, highest-left)
}
