package supervisor

import (
	"fmt"
	"syscall"
	"time"
)

// Protocol is the version of everything that the old and the new binary share during an upgrade:
// the messages on their links, the files in the run directory, the descriptors that a child
// inherits, and the ExecState. Increase it if the meaning of one of these changes, or if something
// that the other program needs is removed. Additions need no new version.
const Protocol = 1

// KindUpgrade is the kind of the message by which the director asks the supervisor to switch all processes, including
// the supervisor, to the program that is installed now. It has no body.
const KindUpgrade = "upgrade"

// KindReady is the kind of the message by which the director reports that it and the speaker
// both know the roles of the virtual routers. Its body is Ready.
const KindReady = "ready"

// Ready names the two processes that know the roles.
type Ready struct {
	Director int `json:"director"` // process ids
	Speaker  int `json:"speaker"`
}

const (
	// trialPeriod is how long all other processes must have run the new program together before the
	// supervisor switches to it too.
	trialPeriod = time.Second
	// upgradeTimeout limits the duration of an upgrade, and of undoing it. A director is ready
	// within seconds, even with thousands of services.
	upgradeTimeout = time.Minute
	// speakerTimeout is how long a new speaker may take to start working. The node sends no adverts until then. At an
	// advert interval of one second, this leaves enough time: the old program is back before the backup takes over.
	speakerTimeout = 2 * time.Second
)

// upgrade replaces the processes one by one. Each is restarted as if it had died, and gets its state from the others.
// The supervisor comes last. While the supervisor still runs the old program, it can undo the upgrade in the same way.
type upgrade struct {
	// program is the program that all processes should run: 0 for the program of the supervisor,
	// otherwise the number of the upgrade.
	program int
	begun   int    // the number of upgrades so far
	problem string // why the last upgrade was undone; empty if it was not

	// trialEnd fires when the supervisor may switch too. It is nil until all other processes have switched.
	trialEnd <-chan time.Time
	// upgradeDeadline fires when an upgrade, or its undoing, has taken too long. It is nil unless one is in progress.
	upgradeDeadline <-chan time.Time
	// speakerDeadline fires when a new speaker has taken too long. It is nil unless one is starting.
	speakerDeadline <-chan time.Time

	// These hold the constants above. Tests set other values.
	trialPeriod, upgradeTimeout, speakerTimeout time.Duration
}

// upgrading reports whether the processes should run a different program than the supervisor does.
func (u *upgrade) upgrading() bool { return u.program != 0 }

// beginUpgrade makes the installed program the one that all processes should run.
func (s *supervisor) beginUpgrade() {
	s.Log.Info("upgrading")
	s.begun++
	s.program = s.begun
	s.upgradeDeadline = time.After(s.upgradeTimeout)
	s.problem = ""
}

// advanceUpgrade kills the next process that does not run the right program.
func (s *supervisor) advanceUpgrade() {
	var next *child
	pending := false
	for _, role := range []Role{Director, Speaker, Checker} {
		c := s.children[role]
		if c.PID == 0 || c.program == s.program {
			continue // a process that is yet to start will run the right program
		}
		if c.replaced {
			return // its successor has not started yet
		}
		pending = true
		if next == nil && s.replaceable(role) {
			next = c
		}
	}

	rolesKnown := s.children[Director].knowsRoles && s.children[Speaker].knowsRoles
	switch {
	case next != nil:
		next.replaced = true
		next.died = time.Now() // it does no more work, although its exit may take long
		if next.Role == Speaker && s.upgrading() {
			s.speakerDeadline = time.After(s.speakerTimeout)
		}
		s.signal(next.Role, syscall.SIGKILL)
	case pending: // wait until the director and the speaker both know the roles
	case !s.upgrading(): // no upgrade is in progress, or it is completely undone
		s.upgradeDeadline = nil
	case s.trialEnd == nil && rolesKnown:
		s.trialEnd = time.After(s.trialPeriod)
	}
}

// replaceable reports whether a process may be killed now. A new director gets the roles of the virtual routers from
// the speaker, and a new speaker gets them from the director. If only one of the two knows the roles, that process must
// stay.
func (s *supervisor) replaceable(role Role) bool {
	directorKnows := s.children[Director].knowsRoles
	speakerKnows := s.children[Speaker].knowsRoles
	switch role {
	case Director:
		onlyDirectorKnows := directorKnows && !speakerKnows
		return !onlyDirectorKnows
	case Speaker:
		onlySpeakerKnows := speakerKnows && !directorKnows
		return !onlySpeakerKnows
	}
	return directorKnows && speakerKnows // the director sends the verdicts to the next checker
}

// handleReady records that director and speaker know the roles.
func (s *supervisor) handleReady(m Message) {
	director := s.children[Director]
	speaker := s.children[Speaker]
	var ready Ready
	if err := m.Decode(&ready); err != nil {
		return
	}
	// The message might come from, or name, a process that has died since.
	if ready.Director == director.PID && ready.Speaker == speaker.PID {
		director.knowsRoles = true
		speaker.knowsRoles = true
		s.speakerDeadline = nil
		if s.Ready != nil {
			s.Ready()
		}
	}
}

// handleUpgradeTimeout ends an upgrade, or its undoing, that takes too long.
func (s *supervisor) handleUpgradeTimeout() {
	if s.upgrading() {
		s.undoUpgrade(fmt.Errorf("the new program was not ready within %v", s.upgradeTimeout))
		return
	}
	// The only process that knows the roles did not pass them on in time, so it may be replaced
	// as well.
	for _, c := range s.children {
		c.knowsRoles = false
	}
}

// undoUpgrade returns all processes to the supervisor's program.
func (s *supervisor) undoUpgrade(reason error) {
	s.Log.Error("upgrade undone", "reason", reason)
	s.program = 0
	s.trialEnd = nil
	s.upgradeDeadline = time.After(s.upgradeTimeout)
	s.speakerDeadline = nil
	s.problem = reason.Error()
	s.sendChildren()
}
