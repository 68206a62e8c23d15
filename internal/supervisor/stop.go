package supervisor

import (
	"context"
	"fmt"
	"syscall"
	"time"
)

// Time limits of a planned stop.
const (
	// directorStopTimeout leaves time for a handover and for the director's cleanup after it. At the longest advert
	// interval, a handover takes three times 40.95 s plus one second.
	directorStopTimeout = 140 * time.Second
	// othersStopTimeout applies to the speaker and the checker.
	othersStopTimeout = 5 * time.Second
)

// stop ends the director first, because it coordinates the handover, and then the others. It cleans
// up if the director did not stop properly.
func (s *supervisor) stop() error {
	clean := s.endDirector()
	// Without a director, the speaker hands over by itself before it ends.
	s.endOthers()
	if clean || s.Cleanup == nil {
		return nil
	}
	if err := s.Cleanup(context.Background()); err != nil {
		return fmt.Errorf("cleaning up: %w", err)
	}
	return nil
}

// endDirector stops the director and reports whether it stopped properly. Without a speaker nothing can hand over. The
// director would wait for a speaker and keep the VIPs after the peer has taken over. So in that case the director
// is killed, and the cleanup resigns instead.
func (s *supervisor) endDirector() bool {
	director := s.children[Director]
	speaker := s.children[Speaker]
	if director.PID == 0 {
		return false
	}
	if speaker.PID != 0 {
		s.signal(Director, syscall.SIGTERM)
	}
	limit := time.After(s.directorStopTimeout)
	for {
		if speaker.PID == 0 {
			s.signal(Director, syscall.SIGKILL)
		}
		select {
		case e := <-s.exits:
			s.recordStop(e)
			if e.role == Director {
				return e.err == nil
			}
		case <-s.alive:
			s.Alive()
		case <-limit:
			s.Log.Error("the director process did not stop in time", "limit", s.directorStopTimeout)
			s.signal(Director, syscall.SIGKILL)
		}
	}
}

// endOthers stops speaker and checker, and kills them if they take too long.
func (s *supervisor) endOthers() {
	s.signal(Speaker, syscall.SIGTERM)
	s.signal(Checker, syscall.SIGTERM)
	limit := time.After(s.othersStopTimeout)
	for s.othersRunning() {
		select {
		case e := <-s.exits:
			s.recordStop(e)
		case <-s.alive:
			s.Alive()
		case <-limit:
			s.signal(Speaker, syscall.SIGKILL)
			s.signal(Checker, syscall.SIGKILL)
		}
	}
}

// othersRunning reports whether the speaker or the checker is running.
func (s *supervisor) othersRunning() bool {
	return s.children[Speaker].PID != 0 || s.children[Checker].PID != 0
}

// recordStop records the end of a process that is not restarted.
func (s *supervisor) recordStop(e exit) {
	s.children[e.role].PID = 0
	if e.err != nil {
		s.Log.Warn("process did not stop properly", "role", e.role, "exit", e.err)
	}
}

// killOthers kills speaker and checker, which have not been configured yet.
func (s *supervisor) killOthers() {
	s.signal(Speaker, syscall.SIGKILL)
	s.signal(Checker, syscall.SIGKILL)
	for s.othersRunning() {
		e := <-s.exits
		s.children[e.role].PID = 0
	}
}
