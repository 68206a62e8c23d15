package supervisor

import (
	"encoding/json"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"slices"
	"syscall"

	"golang.org/x/sys/unix"
)

// execStateVariable is the environment variable that passes an ExecState, in JSON, to the program
// that a supervisor executes in its own process.
const execStateVariable = "HALDIR_HERITAGE"

// ExecState is what a supervisor passes to the program that it executes in its own process.
type ExecState struct {
	Children []Child `json:"children"`
	// Files lists these descriptors: the lock, both ends of the lifeline, and both ends of each link between the
	// director and one of its peers.
	Files []int `json:"files"`
	// Pulse is the descriptor of the Pulse; 0 if there is none.
	Pulse int `json:"pulse,omitempty"`
	// Deposit is the descriptor of the speaker's deposit (see Inherited.Deposit); 0 if there is none.
	Deposit int `json:"deposit,omitempty"`
	// Memory is the descriptor of the director's memory file (see Inherited.Memory); 0 if there is none.
	Memory int `json:"memory,omitempty"`
}

// The indexes in ExecState.Files.
const (
	lockIndex = iota
	lifelineIndex
	lifelineWriterIndex
	linksIndex // the first end of the first link
)

// endsPerLink is the number of descriptors that each link has in ExecState.Files.
const endsPerLink = 2

// parseExecState reads the value of execStateVariable.
func parseExecState(text string) (ExecState, error) {
	var state ExecState
	if err := json.Unmarshal([]byte(text), &state); err != nil {
		return ExecState{}, err
	}
	links := len(peers[Director])
	want := linksIndex + endsPerLink*links
	if len(state.Files) != want {
		return ExecState{}, fmt.Errorf("%d descriptors instead of %d", len(state.Files), want)
	}
	return state, nil
}

// descriptors returns all descriptors that the next program inherits.
func (e ExecState) descriptors() []int {
	all := append([]int{e.Pulse, e.Deposit, e.Memory}, e.Files...)
	return slices.DeleteFunc(all, func(fd int) bool { return fd == 0 })
}

// Upgraded reports whether this process was already a supervisor before it executed this program.
// Call it before Run.
func Upgraded() bool { return os.Getenv(execStateVariable) != "" }

// become executes the new program in this process. It returns only if that fails.
func (s *supervisor) become() error {
	state := ExecState{
		Children: s.childStates(),
		Files:    []int{int(s.lock.Fd()), int(s.lifeline.Fd()), int(s.lifelineWriter.Fd())},
		Pulse:    int(s.pulseFile),
		Deposit:  int(s.deposit),
		Memory:   int(s.memory),
	}
	own, err := s.director.descriptor()
	failures := []error{err}
	for _, peer := range peers[Director] {
		peerEnd := own // connect has taken the supervisor's end out of s.ends
		if peer != Supervisor {
			peerEnd = s.ends[peer][Director]
		}
		directorEnd := s.ends[Director][peer]
		state.Files = append(state.Files, int(directorEnd), int(peerEnd))
	}

	for _, fd := range state.descriptors() {
		_, err := unix.FcntlInt(uintptr(fd), unix.F_SETFD, 0) // keeps it open in the new program
		failures = append(failures, os.NewSyscallError("fcntl", err))
		defer syscall.CloseOnExec(fd) // runs only if the new program does not
	}
	text, err := json.Marshal(state)
	failures = append(failures, err)

	err = errors.Join(failures...)
	if err == nil {
		err = s.Become(execStateVariable + "=" + string(text))
	}
	return fmt.Errorf("becoming the new program: %w", err)
}

// adopt takes over the children and descriptors of the previous program. It returns false if there was no previous
// program.
func (s *supervisor) adopt() (bool, error) {
	text, upgraded := os.LookupEnv(execStateVariable)
	if !upgraded {
		return false, nil
	}
	_ = os.Unsetenv(execStateVariable)
	state, err := parseExecState(text)
	if err != nil {
		return false, fmt.Errorf("taking over from the previous program: %w", err)
	}

	for _, fd := range state.descriptors() {
		syscall.CloseOnExec(fd)
	}
	file := func(i int, name string) *os.File {
		fd := state.Files[i]
		return os.NewFile(uintptr(fd), name)
	}
	s.lock = file(lockIndex, "lock")
	s.lifeline = file(lifelineIndex, "lifeline")
	s.lifelineWriter = file(lifelineWriterIndex, "lifeline")
	ends := state.Files[linksIndex:]
	for _, peer := range peers[Director] {
		s.ends[Director][peer] = descriptor(ends[0])
		s.ends[peer][Director] = descriptor(ends[1])
		ends = ends[endsPerLink:]
	}
	s.pulseFile = descriptor(state.Pulse)
	s.deposit = descriptor(state.Deposit)
	s.memory = descriptor(state.Memory)

	if state.Pulse != 0 {
		s.pulse, err = mapPulse(state.Pulse)
		if err != nil {
			return false, err
		}
	}
	for _, c := range state.Children {
		if s.children[c.Role] == nil || c.PID == 0 {
			continue
		}
		process, err := os.FindProcess(c.PID)
		if err != nil {
			return false, fmt.Errorf("taking over the %s process: %w", c.Role, err)
		}
		s.children[c.Role].Child = c
		s.children[c.Role].process = process
		s.await(c.Role, func() error {
			state, err := process.Wait()
			if err == nil && !state.Success() {
				err = &exec.ExitError{ProcessState: state}
			}
			return err
		})
	}

	// The previous program waited until the following flags were true.
	s.children[Director].knowsRoles = true
	s.children[Speaker].knowsRoles = true
	s.children[Director].handlesReload = true
	if err := s.connect(); err != nil {
		return false, err
	}
	s.sendChildren()
	return true, nil
}

// A process with packet sockets ends only when the kernel has closed them, which takes 10 to 20 ms for each. So the
// speaker deposits its packet sockets with the supervisor, which closes them after it has started the next speaker.
// Until then their descriptors are queued in a Unix socket that is never read.

// depositVariable names the environment variable that holds the descriptor of that Unix socket.
const depositVariable = "HALDIR_DEPOSIT"

// Deposit keeps a descriptor open until the successor of this process has started. This process can still close its own
// copy earlier. If there is no deposit, the only effect is that this process takes longer to exit.
func (in *Inherited) Deposit(fd int) {
	if in.deposit != 0 {
		dummyData := []byte{0}
		_ = syscall.Sendmsg(in.deposit, dummyData, syscall.UnixRights(fd), nil, syscall.MSG_DONTWAIT)
	}
}

// replaceDeposit closes the deposit of the previous process, and keeps the deposit of the next process.
func (s *supervisor) replaceDeposit(next descriptor) {
	go s.deposit.close()
	s.deposit = next
}
