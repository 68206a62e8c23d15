package supervisor

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"
)

func askForUpgrade(t *testing.T, director int) {
	t.Helper()
	if err := syscall.Kill(director, syscall.SIGUSR1); err != nil {
		t.Fatal(err)
	}
}

// awaitUndone waits until the director learns the reason why an upgrade was undone, and every process runs the old
// program again.
func (a *audience) awaitUndone(reason string) {
	a.t.Helper()
	a.awaitEvent("an upgrade to be undone: "+reason, func(e event) bool {
		if e.Kind != KindChildren {
			return false
		}
		told := childrenOf(a.t, e)
		for _, c := range told.Children {
			if !a.runsOldProgram(c.PID) {
				return false
			}
		}
		return strings.Contains(told.Problem, reason)
	})
}

// runsOldProgram reports whether a process has reported a start without nextVariable.
func (a *audience) runsOldProgram(pid int) bool {
	starts := a.matching(func(e event) bool {
		oldStart := e.What == "start" && e.Kind == ""
		return oldStart && e.PID == pid
	})
	return len(starts) > 0
}

func TestUpgradeIsUndoneIfTheExecFails(t *testing.T) {
	s := newStage(t)
	_, director, _ := s.startAndAwait()
	askForUpgrade(t, director)
	s.awaitUndone(errCannotBecome.Error())
	speaker := s.latestPID(Speaker)
	c := s.awaitChild("of a speaker that was replaced twice", Speaker, hasPID(speaker))
	crashed := c.Restarts != 0 || c.LastExit != ""
	if crashed || c.Down <= 0 {
		t.Errorf("got %+v, want no crash, and how long there was no speaker", c)
	}
	s.requestStop()
	if err := s.awaitEnd(); err != nil {
		t.Errorf("the supervisor ended with %v", err)
	}
	order := []Role{Director, Speaker, Checker}
	want := slices.Concat(order, order) // the upgrade, and its undoing
	restarts := s.commanded[len(order):]
	if !slices.Equal(restarts, want) {
		t.Errorf("after the first start, started were %v, want %v", restarts, want)
	}
	if n := s.became.Load(); n != 1 {
		t.Errorf("the supervisor tried to follow %d times, want once", n)
	}
}

func TestProgramThatDoesNotWorkIsReplacedByTheOldOne(t *testing.T) {
	programs := map[string]substitute{
		"it dies":              looping,
		"it cannot be started": missing,
	}
	for _, victim := range []Role{Director, Speaker, Checker} {
		for name, broken := range programs {
			t.Run(string(victim)+", "+name, func(t *testing.T) {
				t.Parallel()
				s := newStage(t)
				s.next[victim] = broken
				s.supervisor.trialPeriod = patience // it dies before that
				_, director, _ := s.startAndAwait()
				askForUpgrade(t, director)
				s.awaitUndone("the " + string(victim))
				if n := s.became.Load(); n != 0 {
					t.Errorf("the supervisor followed a broken program %d times", n)
				}
				s.requestStop()
				if err := s.awaitEnd(); err != nil {
					t.Errorf("the supervisor ended with %v", err)
				}
				s.wantCleanup(false)
			})
		}
	}
}

func TestProgramThatHangsIsReplacedByTheOldOne(t *testing.T) {
	tests := []struct {
		victim           Role
		upgrade, speaker time.Duration // time limits
		want             string
	}{
		{Speaker, patience, 200 * time.Millisecond, "the new speaker was not ready within"},
		{Speaker, 200 * time.Millisecond, patience, "the new program was not ready within"},
		{Director, 200 * time.Millisecond, patience, "the new program was not ready within"},
	}
	for _, test := range tests {
		t.Run(string(test.victim)+", "+test.want, func(t *testing.T) {
			t.Parallel()
			s := newStage(t)
			s.next[test.victim] = func() (*exec.Cmd, bool) {
				return exec.Command("sleep", "infinity"), true
			}
			s.supervisor.upgradeTimeout = test.upgrade
			s.supervisor.speakerTimeout = test.speaker
			_, director, _ := s.startAndAwait()
			askForUpgrade(t, director)
			s.awaitUndone(test.want)
			if n := s.became.Load(); n != 0 {
				t.Errorf("the supervisor followed a program that knows no roles %d times", n)
			}
		})
	}
}

func TestOnlyProcessThatKnowsTheRolesIsNotReplaced(t *testing.T) {
	tests := []struct {
		director, speaker bool // knows the roles
		want              []Role
	}{
		{true, true, []Role{Director, Speaker, Checker}},
		{true, false, []Role{Speaker}},
		{false, true, []Role{Director}},
		{false, false, []Role{Director, Speaker}},
	}
	for _, test := range tests {
		s := newSupervisor(Config{})
		s.children[Director].knowsRoles = test.director
		s.children[Speaker].knowsRoles = test.speaker
		var got []Role
		for _, role := range []Role{Director, Speaker, Checker} {
			if s.replaceable(role) {
				got = append(got, role)
			}
		}
		if !slices.Equal(got, test.want) {
			t.Errorf("director knows the roles: %v, speaker: %v; replaceable are %v, want %v",
				test.director, test.speaker, got, test.want)
		}
	}
}

func TestSupervisorFollowsOnlyOnceDirectorAndSpeakerKnowTheRoles(t *testing.T) {
	s := newSupervisor(Config{})
	s.program = 1
	for _, role := range []Role{Director, Speaker} { // the checker is not running yet
		s.children[role].PID = os.Getpid()
		s.children[role].program = s.program
	}
	s.advanceUpgrade()
	if s.trialEnd != nil {
		t.Error("the supervisor switches although the speaker does not know the roles")
	}
	s.children[Director].knowsRoles = true
	s.children[Speaker].knowsRoles = true
	s.advanceUpgrade()
	if s.trialEnd == nil {
		t.Error("the supervisor does not switch")
	}
}

func TestOverdueUndoingReplacesAllProcesses(t *testing.T) {
	s := newSupervisor(Config{})
	s.children[Director].knowsRoles = true
	s.handleUpgradeTimeout()
	if !s.replaceable(Director) {
		t.Error("a director that does not send its state to the speaker is never replaced")
	}
}

func TestStopJustBeforeTheExecIsNotLost(t *testing.T) {
	t.Setenv(stopVariable, "1")
	a, cmd := startSupervisor(t, sameUser)
	a.awaitEvent("the director to be ready", func(e event) bool {
		return e.Role == Director && e.Kind == "known" && e.Peer == Speaker
	})
	askForUpgrade(t, a.firstPID(Director))
	killTimer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	if err := cmd.Wait(); err != nil {
		t.Errorf("the supervisor ended with %v, want a planned stop", err)
	}
	a.awaitNoActors()
	// Ignore the checker. It has just started, and SIGTERM may have ended it before it could report that.
	terms := slices.DeleteFunc(a.terms(), func(r Role) bool { return r == Checker })
	if !slices.Equal(terms, []Role{Director, Speaker}) {
		t.Errorf("asked to end were %v, want the director first, then the speaker", terms)
	}
}

// descriptors lists the open files of a process.
func descriptors(t *testing.T, pid int) []string {
	t.Helper()
	links, err := filepath.Glob(fmt.Sprintf("/proc/%d/fd/*", pid))
	if err != nil || len(links) == 0 {
		t.Fatalf("listing the descriptors of %d: %v", pid, err)
	}
	var files []string
	for _, link := range links {
		if file, err := os.Readlink(link); err == nil {
			files = append(files, file)
		}
	}
	return files
}

// polledSockets lists the sockets whose messages wake a process.
func polledSockets(t *testing.T, pid int) []string {
	t.Helper()
	infos, err := filepath.Glob(fmt.Sprintf("/proc/%d/fdinfo/*", pid))
	if err != nil || len(infos) == 0 {
		t.Fatalf("listing the descriptors of %d: %v", pid, err)
	}
	var sockets []string
	for _, name := range infos {
		text, _ := os.ReadFile(name) // it may be closed by now
		for line := range strings.Lines(string(text)) {
			fields := strings.Fields(line)
			if len(fields) < 2 || fields[0] != "tfd:" { // such a line names a descriptor that epoll watches
				continue
			}
			file, _ := os.Readlink(fmt.Sprintf("/proc/%d/fd/%s", pid, fields[1]))
			if strings.HasPrefix(file, "socket:") {
				sockets = append(sockets, file)
			}
		}
	}
	return sockets
}

func TestSupervisorBecomesTheNextProgramAndKeepsItsChildren(t *testing.T) {
	a, cmd := startSupervisor(t, sameUser)
	runDir := ""
	for _, v := range cmd.Env {
		if value, found := strings.CutPrefix(v, runDirVariable+"="); found {
			runDir = value
		}
	}
	director := a.awaitSuccessor(Director)
	a.awaitSuccessor(Speaker) // wait for each process, because one that is replaced at once may not report its start
	checker := a.awaitSuccessor(Checker)
	// Until the supervisor reports its last child, it may still hold the copies of that child's sockets.
	a.awaitChild("the director to be told of the checker", Checker, hasPID(checker))
	firstReport := a.awaitEvent("the director to be told", isChildren)
	first := childrenOf(t, firstReport)
	// The supervisor also keeps the links between other processes open. Their messages must not wake it.
	wantOnlyOwnLink := func(when string) {
		t.Helper()
		if sockets := polledSockets(t, cmd.Process.Pid); len(sockets) != 1 {
			t.Errorf("%s, the supervisor is woken by %v, want only its own link", when, sockets)
		}
	}
	wantOnlyOwnLink("at first")
	sockets := func() (n int) {
		for _, file := range descriptors(t, cmd.Process.Pid) {
			if strings.HasPrefix(file, "socket:") {
				n++
			}
		}
		return n
	}
	before := sockets()
	memoryOf := func(director int) os.FileInfo {
		t.Helper()
		memory, err := os.Stat(inheritedBy(t, director, memoryVariable))
		if err != nil {
			t.Fatal(err)
		}
		return memory
	}
	memory := memoryOf(director)
	askForUpgrade(t, director)
	var now Children
	a.awaitEvent("a new supervisor", func(e event) bool {
		if e.Kind != KindChildren {
			return false
		}
		now = childrenOf(t, e)
		return !now.Since.Equal(first.Since)
	})
	wantOnlyOwnLink("after it followed")
	if n := sockets(); n != before {
		t.Errorf("the supervisor has %d sockets after the upgrade, want the previous %d: "+
			"the links, and the deposit of the speaker", n, before)
	}
	if now.Supervisor != cmd.Process.Pid || now.Problem != "" {
		t.Errorf("got supervisor %d with problem %q, want %d without a problem",
			now.Supervisor, now.Problem, cmd.Process.Pid)
	}
	locked, err := Locked(runDir, lockName)
	if !locked || err != nil {
		t.Errorf("the run directory is locked: %v, %v", locked, err)
	}
	for _, c := range now.Children {
		all := a.startedPIDs(c.Role)
		if len(all) != 2 || all[1] != c.PID {
			t.Errorf("the %s is %d, and started were %v, want the second of two", c.Role, c.PID, all)
		}
		kill(t, c.PID)
		next := a.awaitSuccessor(c.Role, all...)
		a.awaitChild("the director to be told of the next", c.Role, func(c Child) bool {
			return c.PID == next && c.Restarts == 1
		})
		files := descriptors(t, next)
		hasMemory := slices.ContainsFunc(files, func(f string) bool {
			return strings.Contains(f, "haldir-director")
		})
		isDirector := c.Role == Director
		holdsLock := slices.Contains(files, filepath.Join(runDir, lockName))
		switch {
		case holdsLock:
			t.Errorf("the %s holds the lock of its supervisor: %v", c.Role, files)
		case hasMemory != isDirector:
			t.Errorf("the %s has the memory of the director: %v", c.Role, hasMemory)
		case hasMemory && !os.SameFile(memory, memoryOf(next)):
			t.Error("the director has lost its memory")
		}
	}
	lost := a.matching(func(e event) bool {
		return e.What == "link ended" || e.What == "orphaned"
	})
	if len(lost) > 0 {
		t.Errorf("the upgrade was a hang-up for others: %v", lost)
	}
	if err := cmd.Process.Signal(syscall.SIGTERM); err != nil {
		t.Fatal(err)
	}
	killTimer := time.AfterFunc(patience, func() { _ = cmd.Process.Kill() })
	defer killTimer.Stop()
	if err := cmd.Wait(); err != nil {
		t.Errorf("the supervisor ended with %v", err)
	}
}
