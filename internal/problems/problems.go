// Package problems keeps the standing problems of a process: errors that last until a later attempt succeeds. Each is
// logged once, and listed for the status.
package problems

import (
	"context"
	"log/slog"
	"slices"
	"sync"
)

// Kind is one thing that can go wrong.
type Kind struct {
	// Subject tells apart kinds that are otherwise equal, such as those of two files. It is not shown.
	Subject string
	// Log is the message in the log, which has the given level. If it is empty, the problem is not logged.
	Log   string
	Level slog.Level
	// Before and After enclose the error in the status. If Quiet is set, the status does not show the problem.
	Before, After string
	Quiet         bool
}

// Set holds at most one error of each kind. It is safe for concurrent use.
type Set struct {
	log *slog.Logger

	mu       sync.Mutex
	standing []problem // in the order in which they began
}

type problem struct {
	kind Kind
	err  error
}

// NewSet returns an empty set.
func NewSet(log *slog.Logger) *Set { return &Set{log: log} }

// Set records the result of an attempt. A nil error ends the problem. An error is logged unless it has the text of
// the last one.
func (s *Set) Set(kind Kind, err error) {
	isNew := s.replace(kind, err)
	if isNew && kind.Log != "" {
		s.log.Log(context.Background(), kind.Level, kind.Log, "error", err)
	}
}

// replace stores the error of a kind, or removes it if err is nil. It reports whether err is an error with a new text.
func (s *Set) replace(kind Kind, err error) (isNew bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	i := s.index(kind)
	switch {
	case i < 0 && err == nil: // there is still no problem
	case i < 0:
		s.standing = append(s.standing, problem{kind, err})
		isNew = true
	case err == nil:
		s.standing = slices.Delete(s.standing, i, i+1)
	default:
		isNew = s.standing[i].err.Error() != err.Error()
		s.standing[i].err = err
	}
	return isNew
}

func (s *Set) index(kind Kind) int {
	return slices.IndexFunc(s.standing, func(p problem) bool { return p.kind == kind })
}

// Err returns the standing error of a kind, or nil.
func (s *Set) Err(kind Kind) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	if i := s.index(kind); i >= 0 {
		return s.standing[i].err
	}
	return nil
}

// List returns the lines for the status, the oldest problem first.
func (s *Set) List() (lines []string) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, p := range s.standing {
		if !p.kind.Quiet {
			lines = append(lines, p.kind.Before+p.err.Error()+p.kind.After)
		}
	}
	return lines
}
