package vrrp

import (
	"testing"
	"time"
)

func TestAnAdvertMovesForwardToItsBatch(t *testing.T) {
	const interval = time.Second
	sent := time.Unix(1000, 0)
	tests := []struct {
		name  string
		state State
		batch time.Duration // when the batch is due, after the last advert
		want  time.Duration
	}{
		{name: "a master", state: Master, batch: 300 * time.Millisecond, want: 300 * time.Millisecond},
		{name: "in step already", state: Master, batch: 0, want: interval},
		{name: "too soon after the last one", state: Master, batch: answerSpacing / 2, want: interval},
		{name: "before the first batch", state: Master, batch: 11500 * time.Millisecond, want: interval},
		{name: "the timer of a backup", state: Backup, batch: 300 * time.Millisecond, want: interval},
	}
	for _, c := range tests {
		m := Machine{state: c.state, sentAt: sent, deadline: sent.Add(interval)}
		m.cfg = &RouterConfig{Interval: interval}
		m.alignAdvert(sent.Add(c.batch - 10*interval))
		if got := m.deadline.Sub(sent); got != c.want {
			t.Errorf("%s: the timer expires after %v, want %v", c.name, got, c.want)
		}
	}
}
