package guest

import (
	"os/exec"
	"syscall"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestBackgroundProgramsHaveLowPriorityUntilForeground(t *testing.T) {
	testenv.Root(t) // others cannot raise a priority
	nice := func(pid int) int {
		priority, err := syscall.Getpriority(syscall.PRIO_PROCESS, pid)
		if err != nil {
			t.Error(err)
		}
		return 20 - priority // the kernel returns 20 - nice
	}
	normal := nice(syscall.Getpid())
	background(func() {
		cmd := exec.Command("sleep", "60")
		isolate(cmd)
		if err := cmd.Start(); err != nil {
			t.Error(err)
			return
		}
		defer func() {
			_ = cmd.Process.Kill()
			_ = cmd.Wait()
		}()
		if got := nice(cmd.Process.Pid); got != 19 {
			t.Errorf("a program in the background has nice value %d, want 19", got)
		}
		foreground(cmd.Process.Pid)
		tests := map[string]int{
			"the program":                cmd.Process.Pid,
			"the thread that started it": syscall.Gettid(),
		}
		for name, pid := range tests {
			if got := nice(pid); got != normal {
				t.Errorf("in the foreground %s has nice value %d, want %d", name, got, normal)
			}
		}
	})
	if got := nice(syscall.Getpid()); got != normal {
		t.Errorf("this process has nice value %d, want %d", got, normal)
	}
}
