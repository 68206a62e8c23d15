package testenv

import (
	"bufio"
	"fmt"
	"os"
	"os/exec"
	"path"
	"strconv"
	"strings"
	"syscall"
	"testing"
)

// Machine is a network namespace with its own processes, mounts and host name. Programs of the system can run there
// with their usual paths. They all end with the test.
type Machine struct {
	*Netns
	init     *exec.Cmd // process 1 of the machine; all other processes end with it
	powerOff func()    // ends init and waits for it
}

// NewMachine turns a namespace into a machine. Its /run is empty. It gets its own copy of each of the directories,
// which is discarded when the test ends.
func NewMachine(tb testing.TB, n *Netns, folders ...string) *Machine {
	tb.Helper()
	const script = `
		mount --make-rprivate /
		mount -t proc proc /proc
		mount -t tmpfs -o mode=755 run /run
		mkdir /run/lock
		for folder; do
			copy=/run/copy$((++n))
			cp -a "$folder/." "$copy"
			mount --bind "$copy" "$folder"
		done
		echo ready
		read -r _`
	args := append([]string{"-ec", script, "init"}, folders...)
	m := &Machine{Netns: n, init: exec.Command("bash", args...)}
	m.init.SysProcAttr = &syscall.SysProcAttr{
		Cloneflags: syscall.CLONE_NEWNS | syscall.CLONE_NEWPID | syscall.CLONE_NEWUTS,
	}
	in, err := m.init.StdinPipe() // it also closes if the test is killed
	Must(tb, err)
	out, err := m.init.StdoutPipe()
	Must(tb, err)
	m.init.Stderr = m.init.Stdout

	n.Do(tb, func() { err = m.init.Start() })
	Must(tb, err)
	m.powerOff = func() {
		_ = in.Close()
		_ = m.init.Wait()
	}
	tb.Cleanup(m.powerOff)
	line, err := bufio.NewReader(out).ReadString('\n')
	if line != "ready\n" {
		tb.Fatalf("starting a machine: %q, %v", line, err)
	}
	return m
}

// Crash kills all processes of the machine.
func (m *Machine) Crash() { m.powerOff() }

// Enter returns the command that runs its further arguments on the machine.
func (m *Machine) Enter() []string {
	return []string{"nsenter", "--target", strconv.Itoa(m.init.Process.Pid), "--mount", "--net", "--pid", "--uts"}
}

// Root returns the directory in which the test sees the files of the machine.
func (m *Machine) Root() string { return "/proc/" + strconv.Itoa(m.init.Process.Pid) + "/root" }

// Write writes a file on the machine and creates its directory. It avoids starting a process,
// which is slow in the test VM.
func (m *Machine) Write(tb testing.TB, name, text string, mode os.FileMode) {
	tb.Helper()
	// Use an os.Root, so that a symbolic link on the machine cannot lead to the files of the host.
	root, err := os.OpenRoot(m.Root())
	Must(tb, err)
	defer root.Close()
	relative := "." + name
	Must(tb, root.MkdirAll(path.Dir(relative), 0o755))
	Must(tb, root.WriteFile(relative, []byte(text), mode))
}

// Try runs a script on the machine, and returns its output. The script ends at the first error.
func (m *Machine) Try(script string) (string, error) {
	const setPath = "PATH=/usr/local/sbin:/usr/sbin:/usr/bin:/sbin:/bin\n"
	args := append(m.Enter(), "bash", "-ec", setPath+script)
	out, err := exec.Command(args[0], args[1:]...).CombinedOutput()
	return strings.TrimSpace(string(out)), err
}

// Run is like Try, but an error fails the test.
func (m *Machine) Run(tb testing.TB, script string) string {
	tb.Helper()
	out, err := m.Try(script)
	if err != nil {
		tb.Fatalf("%s: %v\n%s", script, err, out)
	}
	return out
}

// Start runs a command in the background. If the test fails, it logs the end of the output.
func (m *Machine) Start(tb testing.TB, name, command string) {
	tb.Helper()
	logFile := "/run/" + name + ".log"
	pidFile := "/run/" + name + ".pid"
	script := fmt.Sprintf("%s >>%s 2>&1 </dev/null & echo $! >%s", command, logFile, pidFile)
	m.Run(tb, script)
	tb.Cleanup(func() {
		if tb.Failed() {
			out, _ := m.Try("tail -n 40 " + logFile)
			tb.Logf("%s:\n%s", name, out)
		}
	})
}
