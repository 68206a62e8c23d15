package track

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
)

// Reasons of a process check.
const (
	ReasonRunning    healthcheck.Reason = "process running"
	ReasonNotRunning healthcheck.Reason = "process not running"
)

// OnlyContainer is added to the detail of a failed process check if haldir is the first process of a container. Such a
// check cannot see the host's processes.
const OnlyContainer = "a container sees the processes of its host only with pid: host"

// Process passes while enough processes with the given name run on this host.
type Process struct {
	// Name is the name of the program: the last element of the path in its command line, or
	// the name in the kernel, which is cut to 15 bytes.
	Name string `json:"name"`
	// Arguments holds words, separated by single spaces, that must occur in a row in the command line. If the field is
	// empty, any arguments match.
	Arguments string `json:"arguments,omitempty"`
	// AtLeast is the minimum number of processes; 0 means 1.
	AtLeast int `json:"at_least,omitempty"`
	// Root replaces /proc in tests.
	Root string `json:"root,omitempty"`
}

// commLimit is the length to which the kernel cuts a name.
const commLimit = 15

func (p Process) checker() (healthcheck.Checker, error) {
	if p.Name == "" || strings.ContainsAny(p.Name, "/\x00") {
		return nil, fmt.Errorf("process %q: not the name of a program", p.Name)
	}
	p.Root = cmp.Or(p.Root, "/proc")
	p.AtLeast = max(p.AtLeast, 1)
	c := &processCheck{Process: p}
	return c.check, nil
}

// processCheck searches all processes only if one of those that it has found does not match any more.
type processCheck struct {
	Process
	found atomic.Pointer[[]string] // the IDs of AtLeast processes; nil before the first pass
}

func (p *processCheck) check(ctx context.Context, _ time.Time, _ healthcheck.Target) healthcheck.Result {
	found := p.found.Load()
	if found != nil && p.allMatch(*found) {
		return running(*found)
	}
	return p.search(ctx)
}

// allMatch reports whether all these processes match and are alive.
func (p Process) allMatch(pids []string) bool {
	for _, pid := range pids {
		if !p.matches(filepath.Join(p.Root, pid)) {
			return false
		}
	}
	return true
}

// running returns the result of a check that has found these processes.
func running(pids []string) healthcheck.Result {
	return healthcheck.Result{
		Outcome: healthcheck.Pass,
		Reason:  ReasonRunning,
		Detail:  "pid " + pids[len(pids)-1],
	}
}

// search looks through all processes until it has found enough that match.
func (p *processCheck) search(ctx context.Context) healthcheck.Result {
	folder, err := os.Open(p.Root)
	if err != nil {
		return inconclusive(err)
	}
	defer func() { _ = folder.Close() }()
	names, err := folder.Readdirnames(-1)
	if err != nil {
		return inconclusive(err)
	}
	var found []string
	for _, name := range names {
		isPID := name != "" && name[0] >= '1' && name[0] <= '9'
		if !isPID {
			continue
		}
		if ctx.Err() != nil {
			return inconclusive(errors.New("the list of processes could not be read in time"))
		}
		if p.matches(filepath.Join(p.Root, name)) {
			found = append(found, name)
		}
		if len(found) == p.AtLeast {
			p.found.Store(&found)
			return running(found)
		}
	}
	detail := fmt.Sprintf("%d of %d", len(found), p.AtLeast)
	if p.SeesOnlyContainer() {
		detail += "; " + OnlyContainer
	}
	return healthcheck.Result{Outcome: healthcheck.Fail, Reason: ReasonNotRunning, Detail: detail}
}

// SeesOnlyContainer reports whether haldir is the first process of a container.
func (p Process) SeesOnlyContainer() bool {
	initName, _ := os.ReadFile(filepath.Join(cmp.Or(p.Root, "/proc"), "1", "comm"))
	return string(initName) == "haldir\n"
}

// matches reports whether the process in this directory of /proc matches and is alive.
func (p Process) matches(folder string) bool {
	comm, commErr := readProc(filepath.Join(folder, "comm"))
	line, lineErr := readProc(filepath.Join(folder, "cmdline"))
	if commErr != nil || lineErr != nil {
		return false // the process has ended
	}
	commandLine := strings.TrimRight(string(line), "\x00")
	words := strings.Split(commandLine, "\x00")
	kernelName := string(bytes.TrimRight(comm, "\n"))
	return p.nameMatches(kernelName, words) && p.argumentsMatch(words[1:]) && alive(folder)
}

// nameMatches reports whether a process with this name in the kernel and this command line runs the program.
func (p Process) nameMatches(kernelName string, words []string) bool {
	if filepath.Base(words[0]) == p.Name {
		return true
	}
	if len(p.Name) <= commLimit {
		return kernelName == p.Name
	}
	// The command line of a script begins with its interpreter.
	isScript := len(words) > 1 && filepath.Base(words[1]) == p.Name
	return isScript && kernelName == p.Name[:commLimit]
}

// argumentsMatch reports whether the arguments of a process contain the wanted words in a row.
func (p Process) argumentsMatch(arguments []string) bool {
	if p.Arguments == "" {
		return true
	}
	// With the surrounding spaces, only whole words match.
	all := " " + strings.Join(arguments, " ") + " "
	return strings.Contains(all, " "+p.Arguments+" ")
}

// alive reports whether the process in this directory of /proc is no zombie, and has not just ended.
func alive(folder string) bool {
	// The file begins with "pid (name) state", and the name may contain parentheses.
	stat, _ := readProc(filepath.Join(folder, "stat"))
	nameEnd := bytes.LastIndexByte(stat, ')')
	if nameEnd < 0 {
		return false
	}
	rest, ok := bytes.CutPrefix(stat[nameEnd:], []byte(") "))
	if !ok || len(rest) == 0 {
		return false
	}
	const (
		zombie = 'Z'
		dead   = 'X'
	)
	state := rest[0]
	return state != zombie && state != dead
}

// readProc reads a file of /proc with three system calls. os.ReadFile needs ten.
func readProc(path string) ([]byte, error) {
	fd, err := syscall.Open(path, syscall.O_RDONLY|syscall.O_CLOEXEC, 0)
	if err != nil {
		return nil, err
	}
	defer syscall.Close(fd)
	var all []byte
	for {
		var part [1024]byte
		n, err := syscall.Read(fd, part[:])
		if err != nil {
			return nil, err
		}
		all = append(all, part[:n]...)
		if n < len(part) {
			return all, nil
		}
	}
}
