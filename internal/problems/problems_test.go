package problems

import (
	"errors"
	"log/slog"
	"slices"
	"strings"
	"testing"
)

func TestEachErrorIsLoggedOnceAndListedWhileItStands(t *testing.T) {
	var log strings.Builder
	s := NewSet(slog.New(slog.NewTextHandler(&log, nil)))
	web := Kind{
		Log:    "cannot serve",
		Level:  slog.LevelError,
		Before: "no page: ",
		After:  "; retrying",
	}
	cache := Kind{Log: "cannot save", Level: slog.LevelWarn, Quiet: true}
	steps := []struct {
		kind   Kind
		err    error
		logged int
		listed []string
	}{
		{web, nil, 0, nil},
		{web, errors.New("in use"), 1, []string{"no page: in use; retrying"}},
		{web, errors.New("in use"), 1, []string{"no page: in use; retrying"}},
		{cache, errors.New("disk full"), 2, []string{"no page: in use; retrying"}},
		{web, errors.New("denied"), 3, []string{"no page: denied; retrying"}},
		{web, nil, 3, nil},
		{web, errors.New("denied"), 4, []string{"no page: denied; retrying"}},
	}
	for _, step := range steps {
		s.Set(step.kind, step.err)
		if got := strings.Count(log.String(), "\n"); got != step.logged {
			t.Fatalf("after %v the log has %d lines, want %d:\n%s", step.err, got, step.logged, &log)
		}
		if got := s.List(); !slices.Equal(got, step.listed) {
			t.Fatalf("after %v the list is %q, want %q", step.err, got, step.listed)
		}
		if got := s.Err(step.kind); !errors.Is(got, step.err) {
			t.Fatalf("after %v the standing error is %v", step.err, got)
		}
	}
	want := `level=WARN msg="cannot save" error="disk full"`
	if !strings.Contains(log.String(), want) {
		t.Errorf("the log lacks %s:\n%s", want, &log)
	}
}
