package track

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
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

func (s Process) checker() (healthcheck.Checker, error) {
	if s.Name == "" || strings.ContainsAny(s.Name, "/\x00") {
		return nil, fmt.Errorf("process %q: not the name of a program", s.Name)
	}
	s.Root = cmp.Or(s.Root, "/proc")
	s.AtLeast = max(s.AtLeast, 1)
	c := &processCheck{Process: s}
	return c.check, nil
}

// processCheck searches all processes only if one of those that it has found does not match any more.
type processCheck struct {
	Process
	found atomic.Pointer[[]string] // the IDs of AtLeast processes; nil before the first pass
}

func (s *processCheck) check(ctx context.Context, _ time.Time, _ healthcheck.Target) healthcheck.Result {
	differs := func(pid string) bool { return !s.matches(filepath.Join(s.Root, pid)) }
	found := s.found.Load()
	if found != nil && !slices.ContainsFunc(*found, differs) {
		return running(*found)
	}
	return s.search(ctx)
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
func (s *processCheck) search(ctx context.Context) healthcheck.Result {
	folder, err := os.Open(s.Root)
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
		if s.matches(filepath.Join(s.Root, name)) {
			found = append(found, name)
		}
		if len(found) == s.AtLeast {
			s.found.Store(&found)
			return running(found)
		}
	}
	detail := fmt.Sprintf("%d of %d", len(found), s.AtLeast)
	initName, _ := os.ReadFile(filepath.Join(s.Root, "1", "comm"))
	if string(initName) == "haldir\n" {
		detail += "; " + OnlyContainer
	}
	return healthcheck.Result{Outcome: healthcheck.Fail, Reason: ReasonNotRunning, Detail: detail}
}

// matches reports whether the process in this directory of /proc matches and is alive.
func (s Process) matches(folder string) bool {
	comm, commErr := readProc(filepath.Join(folder, "comm"))
	line, lineErr := readProc(filepath.Join(folder, "cmdline"))
	if commErr != nil || lineErr != nil {
		return false // the process has ended
	}
	commandLine := strings.TrimRight(string(line), "\x00")
	words := strings.Split(commandLine, "\x00")
	kernelName := string(bytes.TrimRight(comm, "\n"))
	return s.nameMatches(kernelName, words) && s.argumentsMatch(words[1:]) && alive(folder)
}

// nameMatches reports whether a process with this name in the kernel and this command line runs the program.
func (s Process) nameMatches(kernelName string, words []string) bool {
	if filepath.Base(words[0]) == s.Name {
		return true
	}
	if len(s.Name) <= commLimit {
		return kernelName == s.Name
	}
	// The command line of a script begins with its interpreter.
	isScript := len(words) > 1 && filepath.Base(words[1]) == s.Name
	return isScript && kernelName == s.Name[:commLimit]
}

// argumentsMatch reports whether the arguments of a process contain the wanted words in a row.
func (s Process) argumentsMatch(arguments []string) bool {
	if s.Arguments == "" {
		return true
	}
	all := " " + strings.Join(arguments, " ") + " "
	return strings.Contains(all, " "+s.Arguments+" ")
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
	return rest[0] != zombie && rest[0] != dead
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
