package track

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/linux/pidfd"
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
	// Ports lists the TCP ports on which the program listens at the address Loopback, if we know them.
	Ports    []uint16   `json:"ports,omitempty"`
	Loopback netip.Addr `json:"loopback,omitzero"`
	// Root replaces /proc in tests.
	Root string `json:"root,omitempty"`
}

const procRoot = "/proc"

// commLimit is the length to which the kernel cuts a name.
const commLimit = 15

func (p Process) checker(*Servers) (healthcheck.Checker, error) {
	if p.Name == "" || strings.ContainsAny(p.Name, "/\x00") {
		return nil, fmt.Errorf("process %q: not the name of a program", p.Name)
	}
	p.Root = cmp.Or(p.Root, procRoot)
	p.AtLeast = max(p.AtLeast, 1)
	c := &processCheck{Process: p}
	return c.check, nil
}

// processCheck searches all processes only if one of those that it has found does not match any more.
type processCheck struct {
	Process
	found     atomic.Pointer[processes] // nil unless the last check passed
	strangers atomic.Pointer[strangers] // set by the first check
}

// processes holds the IDs of the AtLeast processes that a check has found. It's a healthcheck.Watch.
type processes struct {
	pids      []int
	inSession bool // each of them belongs to a session, so their successors will too
}

// maxWatched limits the descriptors that one tracker keeps open. Only the regular checks notice that any further
// processes have exited.
const maxWatched = 64

// Wait returns nil as soon as one of the processes has exited.
func (p *processes) Wait(ctx context.Context) error {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	watched := p.pids[:min(len(p.pids), maxWatched)]
	ended := make(chan error, len(watched))
	for _, pid := range watched {
		go func() { ended <- pidfd.AwaitExit(ctx, pid) }()
	}
	return <-ended
}

func (p *processCheck) check(ctx context.Context, now time.Time, _ healthcheck.Target) healthcheck.Result {
	found := p.found.Load()
	if found != nil && !slices.ContainsFunc(found.pids, func(pid int) bool { return !p.matches(pid) }) {
		p.surveyIfDue(ctx, now, found)
		return p.running(found)
	}
	var pids []int
	var err error
	if found == nil {
		pids, err = p.searchAll(ctx, now)
	} else {
		pids, err = p.searchSuccessors(ctx, found)
	}
	if err != nil {
		return inconclusive(err)
	}
	if len(pids) == p.AtLeast {
		inSession := p.Root == procRoot && !slices.ContainsFunc(pids, pidfd.LacksSession)
		found = &processes{pids: pids, inSession: inSession}
		p.found.Store(found)
		return p.running(found)
	}
	p.found.Store(nil)
	detail := fmt.Sprintf("%d of %d", len(pids), p.AtLeast)
	if p.SeesOnlyContainer() {
		detail += "; " + OnlyContainer
	}
	return healthcheck.Result{Outcome: healthcheck.Fail, Reason: ReasonNotRunning, Detail: detail}
}

// running returns the result of a check that has found these processes.
func (p Process) running(found *processes) healthcheck.Result {
	result := healthcheck.Result{
		Outcome: healthcheck.Pass,
		Reason:  ReasonRunning,
		Detail:  "pid " + strconv.Itoa(found.pids[len(found.pids)-1]),
	}
	if p.Root == procRoot {
		result.Watch = found
	}
	return result
}

// search returns the IDs of up to AtLeast matching processes. It prefers the oldest, which are the least likely to be a
// server's short-lived children. It passes each process to skips first, and to misses if it doesn't match.
//
// A check often runs because a reload has just ended a process, and its successor may be turning into a daemon: the one
// in our list forks and exits before we look at it. So if there are too few, search looks at any newer processes too.
func (p Process) search(ctx context.Context, skips func(pid int) bool, misses func(pid int)) (found []int, err error) {
	const passes = 3 // a daemon may fork twice
	seen := make(map[string]bool)
	started := make(map[int]uint64)
	for pass, news := 0, true; pass < passes && news && len(started) < p.AtLeast; pass++ {
		names, err := listDirectory(p.Root)
		if err != nil {
			return nil, err
		}
		news = false
		for _, name := range names {
			pid, err := strconv.Atoi(name)
			if err != nil || seen[name] {
				continue
			}
			seen[name], news = true, true
			if ctx.Err() != nil && len(started) >= p.AtLeast {
				break
			}
			if ctx.Err() != nil {
				return nil, errors.New("the list of processes could not be read in time")
			}
			if skips(pid) {
				continue
			}
			if at, matches := p.startOfMatch(pid); matches {
				started[pid] = at
			} else {
				misses(pid)
			}
		}
	}
	found = slices.SortedFunc(maps.Keys(started), func(a, b int) int {
		return cmp.Or(cmp.Compare(started[a], started[b]), cmp.Compare(a, b))
	})
	return found[:min(len(found), p.AtLeast)], nil
}

// listDirectory returns the names in a directory, without the cost of sorting them.
func listDirectory(path string) ([]string, error) {
	dir, err := os.Open(path)
	if err != nil {
		return nil, err
	}
	defer func() { _ = dir.Close() }()
	return dir.Readdirnames(-1)
}

// SeesOnlyContainer reports whether haldir is the first process of a container.
func (p Process) SeesOnlyContainer() bool {
	initName, _ := os.ReadFile(filepath.Join(cmp.Or(p.Root, procRoot), "1", "comm"))
	return string(initName) == "haldir\n"
}

// matches reports whether a process matches and is alive.
func (p Process) matches(pid int) bool {
	_, matches := p.startOfMatch(pid)
	return matches
}

// startOfMatch is like matches, but also returns when the process started, in clock ticks since the boot.
func (p Process) startOfMatch(pid int) (started uint64, matches bool) {
	folder := filepath.Join(p.Root, strconv.Itoa(pid))
	comm, commErr := readProc(filepath.Join(folder, "comm"))
	line, lineErr := readProc(filepath.Join(folder, "cmdline"))
	if commErr != nil || lineErr != nil {
		return 0, false // the process has ended
	}
	commandLine := strings.TrimRight(string(line), "\x00")
	words := strings.Split(commandLine, "\x00")
	kernelName := string(bytes.TrimRight(comm, "\n"))
	if !p.nameMatches(kernelName, words) || !p.argumentsMatch(words[1:]) {
		return 0, false
	}
	return startOf(folder)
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

// startOf returns when the process in this directory of /proc started. alive is false if it's a zombie, or has just
// ended.
func startOf(folder string) (started uint64, alive bool) {
	// The file begins with "pid (name) state", and the name may contain parentheses.
	stat, _ := readProc(filepath.Join(folder, "stat"))
	_, afterName, _ := bytes.CutLast(stat, []byte(")"))
	fields := strings.Fields(string(afterName))
	const (
		zombie, dead = "Z", "X"
		startTimeAt  = 19 // counted from the state
	)
	if len(fields) == 0 || fields[0] == zombie || fields[0] == dead {
		return 0, false
	}
	if len(fields) > startTimeAt {
		started, _ = strconv.ParseUint(fields[startTimeAt], 10, 64)
	}
	return started, true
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
