package guest

import (
	"errors"
	"testing"
)

func TestOnlyFailedBootIsRepeated(t *testing.T) {
	type boot struct {
		ready bool
		err   error
	}
	panicked := boot{err: ErrPanic}
	fine := boot{ready: true}
	ran := boot{ready: true, err: ErrPanic}
	tests := map[string]struct {
		boots []boot
		want  error
		tried int
	}{
		"at once":             {[]boot{fine}, nil, 1},
		"after two panics":    {[]boot{panicked, panicked, fine}, nil, 3},
		"always a panic":      {[]boot{panicked, panicked, panicked, fine}, ErrPanic, 3},
		"a panic of programs": {[]boot{ran, fine}, ErrPanic, 1},
		"after it hung":       {[]boot{{err: ErrBoot}, fine}, nil, 2},
		"another failure":     {[]boot{{err: ErrClock}, fine}, ErrClock, 1},
	}
	for name, test := range tests {
		t.Run(name, func(t *testing.T) {
			tried := 0
			_, err := untilBooted(func() (bool, []Result, error) {
				b := test.boots[tried]
				tried++
				return b.ready, nil, b.err
			})
			if !errors.Is(err, test.want) || tried != test.tried {
				t.Errorf("%v after %d boots, want %v after %d", err, tried, test.want, test.tried)
			}
		})
	}
}
