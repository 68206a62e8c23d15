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
	panickedLater := boot{ready: true, err: ErrPanic}
	tests := map[string]struct {
		boots []boot
		want  error
		tried int
	}{
		"at once":             {boots: []boot{fine}, tried: 1},
		"after two panics":    {boots: []boot{panicked, panicked, fine}, tried: 3},
		"always a panic":      {boots: []boot{panicked, panicked, panicked, fine}, tried: 3, want: ErrPanic},
		"a panic of programs": {boots: []boot{panickedLater, fine}, tried: 1, want: ErrPanic},
		"out of time":         {boots: []boot{{err: errBootTimeout}, fine}, tried: 1, want: ErrBoot},
		"after QEMU ended":    {boots: []boot{{err: ErrBoot}, fine}, tried: 2},
		"another failure":     {boots: []boot{{err: ErrClock}, fine}, tried: 1, want: ErrClock},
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
