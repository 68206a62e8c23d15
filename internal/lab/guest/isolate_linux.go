package guest

import (
	"os"
	"os/exec"
	"syscall"

	"github.com/haldir-lb/haldir/internal/linux/osthread"
)

// isolate protects QEMU from the terminal's signals, and ends it with this process.
func isolate(cmd *exec.Cmd) {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// thisThread stands for the calling thread in setpriority(2).
const thisThread = 0

// background runs fn with the lowest priority, which the programs that it starts inherit.
func background(fn func()) {
	osthread.Do(func() {
		const nicest = 19
		_ = syscall.Setpriority(syscall.PRIO_PROCESS, thisThread, nicest)
		fn()
	})
}

// foreground gives this thread and a process group the priority of the main thread.
func foreground(group int) {
	priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, os.Getpid())
	if err != nil {
		return
	}
	nice := 20 - priority // the kernel returns 20 - nice
	_ = syscall.Setpriority(syscall.PRIO_PROCESS, thisThread, nice)
	_ = syscall.Setpriority(syscall.PRIO_PGRP, group, nice)
}
