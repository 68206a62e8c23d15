package vrrpbench

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// program is a running daemon and its child processes.
type program struct {
	b     *testing.B
	cmd   *exec.Cmd
	ended chan struct{}
}

// startProgram starts the program argv. inside calls its argument in the program's namespace.
func startProgram(b *testing.B, inside func(func()), log string, argv ...string) *program {
	b.Helper()
	out, err := os.OpenFile(log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o644)
	if err != nil {
		b.Fatal(err)
	}
	defer out.Close()
	p := &program{b: b, cmd: exec.Command(argv[0], argv[1:]...), ended: make(chan struct{})}
	p.cmd.Stdout = out
	p.cmd.Stderr = out
	p.cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true}
	inside(func() { err = p.cmd.Start() })
	if err != nil {
		b.Fatal(err)
	}
	go func() {
		_ = p.cmd.Wait()
		close(p.ended)
	}()
	b.Cleanup(p.kill)
	return p
}

// tree returns the process IDs, parents before their children.
func (p *program) tree() []int {
	all := []int{p.cmd.Process.Pid}
	for i := 0; i < len(all); i++ { // the list grows in the loop
		all = append(all, testenv.Children(all[i])...)
	}
	return all
}

// kill ends all processes as if at the same time. It stops all of them first, and kills parents
// last, so that no parent reacts to the death of a child.
func (p *program) kill() {
	select {
	case <-p.ended:
		return
	default:
	}
	all := p.tree()
	p.signalEach(all, syscall.SIGSTOP)
	slices.Reverse(all) // children first
	p.signalEach(all, syscall.SIGKILL)
	<-p.ended
}

// signalEach sends a signal to the processes that still exist.
func (p *program) signalEach(pids []int, sig syscall.Signal) {
	for _, pid := range pids {
		err := syscall.Kill(pid, sig)
		if err != nil && !errors.Is(err, syscall.ESRCH) {
			p.b.Error(err)
		}
	}
}

// stop ends the program cleanly.
func (p *program) stop() {
	_ = p.cmd.Process.Signal(syscall.SIGTERM)
	select {
	case <-p.ended:
	case <-time.After(testenv.Patience):
		p.b.Errorf("%s does not stop", p.cmd.Path)
		p.kill()
	}
}

// threadSum adds up a number in a file that each thread of each process has. The number follows the label.
func (p *program) threadSum(file, label string) (sum int64) {
	for _, pid := range p.tree() {
		names, _ := filepath.Glob(fmt.Sprintf("/proc/%d/task/*/%s", pid, file))
		for _, name := range names {
			text, _ := os.ReadFile(name)
			_, rest, found := strings.Cut(string(text), label)
			if found && rest != "" {
				number := strings.Fields(rest)[0]
				n, _ := strconv.ParseInt(number, 10, 64)
				sum += n
			}
		}
	}
	return sum
}

// cpu returns the CPU time of all processes, in user and kernel mode. It includes children that have ended.
func (p *program) cpu() time.Duration {
	total := time.Duration(p.threadSum("schedstat", "")) // the first number, which has no label
	for _, pid := range p.tree() {
		total += cpuOfEndedChildren(pid)
	}
	return total
}

// cpuOfEndedChildren returns the sum of cutime and cstime; see proc_pid_stat(5).
func cpuOfEndedChildren(pid int) (total time.Duration) {
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/stat", pid))
	_, afterName, found := strings.Cut(string(text), ") ")
	if !found {
		return 0
	}
	const cutime, tick = 13, 10 * time.Millisecond
	for _, field := range strings.Fields(afterName)[cutime : cutime+2] {
		ticks, _ := strconv.Atoi(field)
		total += time.Duration(ticks) * tick
	}
	return total
}

// wakeUps returns how often the threads of all processes have gone to sleep.
func (p *program) wakeUps() int64 { return p.threadSum("status", "\nvoluntary_ctxt_switches:") }

// load returns the CPU usage of all processes over a time, in percent of a core.
func (p *program) load(over time.Duration) float64 {
	before := p.cpu()
	since := time.Now()
	letRun(over)
	used := p.cpu() - before
	return percentOfCore(used, time.Since(since))
}

// pss returns the memory of all processes in megabytes, and counts shared pages once.
func (p *program) pss() float64 { return p.memory("Pss") }

// memory adds up a line of smaps_rollup for all processes, in megabytes.
func (p *program) memory(line string) float64 { return p.memoryIn("smaps_rollup", line) }

// memoryIn is like memory for another file of the processes.
func (p *program) memoryIn(file, line string) float64 {
	label := "\n" + line + ":"
	kilobytes := 0
	for _, pid := range p.tree() {
		text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/%s", pid, file))
		if _, rest, found := strings.Cut(string(text), label); found {
			number := strings.Fields(rest)[0]
			n, _ := strconv.Atoi(number)
			kilobytes += n
		}
	}
	return float64(kilobytes) / 1024
}
