package supervisor

import (
	"bytes"
	"cmp"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"strings"
	"syscall"
)

// Invocation is how a process was started, according to the kernel.
type Invocation struct {
	Program string   `json:"program"`
	Args    []string `json:"args"`
	Env     []string `json:"env"`
	Dir     string   `json:"dir"`
	// Output is the file of its standard error; empty if that is not a regular file.
	Output string `json:"output,omitempty"`
}

// InvocationOf reads from /proc how a process was started.
func InvocationOf(pid int) (Invocation, error) {
	folder := fmt.Sprintf("/proc/%d", pid)
	args, argsErr := os.ReadFile(folder + "/cmdline")
	env, envErr := os.ReadFile(folder + "/environ")
	dir, dirErr := os.Readlink(folder + "/cwd")
	program, programErr := os.Readlink(folder + "/exe")
	if err := cmp.Or(argsErr, envErr, dirErr, programErr); err != nil {
		return Invocation{}, fmt.Errorf("reading how process %d was started: %w", pid, err)
	}
	i := Invocation{
		Program: strings.TrimSuffix(program, " (deleted)"), // the suffix appears if an update has replaced the file
		Args:    splitAtNUL(args),
		Dir:     dir,
	}
	// The state that an upgraded supervisor inherited is of no use to a new one.
	isExecState := func(variable string) bool {
		return strings.HasPrefix(variable, execStateVariable+"=")
	}
	i.Env = slices.DeleteFunc(splitAtNUL(env), isExecState)
	// A pipe or a socket cannot be opened again.
	output, err := os.Stat(folder + "/fd/2")
	if err == nil && output.Mode().IsRegular() {
		i.Output, _ = os.Readlink(folder + "/fd/2")
	}
	return i, nil
}

// splitAtNUL splits a list in which each text ends with a zero byte.
func splitAtNUL(list []byte) []string {
	texts := strings.TrimSuffix(string(list), "\x00")
	return strings.Split(texts, "\x00")
}

// Again starts the same program in the same way, and does not wait for it.
func (i Invocation) Again() error {
	cmd := exec.Command(i.Program, i.Args[1:]...)
	cmd.Args[0] = i.Args[0]
	cmd.Env = i.Env
	cmd.Dir = i.Dir
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true}
	if i.Output != "" {
		log, err := os.OpenFile(i.Output, os.O_WRONLY|os.O_APPEND, 0)
		if err != nil {
			return fmt.Errorf("opening the log of %s: %w", i.Program, err)
		}
		defer log.Close()
		cmd.Stdout, cmd.Stderr = log, log
	}
	if err := cmd.Start(); err != nil {
		return fmt.Errorf("starting %s again: %w", i.Program, err)
	}
	return cmd.Process.Release()
}

// StateOf reads the stat file of a process or thread. It returns the state, as a letter from proc(5), and the parent's
// ID. Both are empty if the process or thread has just ended.
func StateOf(stat string) (state, parent string) {
	text, _ := os.ReadFile(stat)
	// The name, in parentheses, can contain any character.
	_, afterName, _ := bytes.CutLast(text, []byte(")"))
	fields := strings.Fields(string(afterName))
	if len(fields) > 1 {
		return fields[0], fields[1]
	}
	return "", ""
}
