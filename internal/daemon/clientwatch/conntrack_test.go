package clientwatch

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/conntrack"
)

func TestConntrackTableWarnsBeforeItIsFull(t *testing.T) {
	const none, filling, full = "<nil>", "has reached 80 %", "is full"
	var w conntrackWatch
	now := time.Now()
	for i, step := range []struct {
		count, limit int
		want         string
	}{
		{0, 0, none},
		{799, 1000, none},
		{800, 1000, filling},
		{1000, 1000, full},
		{500, 1000, full}, // the kernel has just made room
		{500, 1000, none},
		{1000, 1000, full},
		{1000, 4000, none}, // the remedy counts at once
	} {
		now = now.Add(fullFor / 2)
		state, err := w.judge(now, conntrack.Table{Count: step.count, Limit: step.limit}, noDrops)
		if !strings.Contains(fmt.Sprint(err), step.want) || state.Full != (step.want == full) {
			t.Errorf("step %d: %+v, %v; want %q", i, state, err, step.want)
		}
	}
}

func noDrops() (uint32, error) { return 0, nil }

func TestFullConntrackTableIsAnOutageWhileItDropsClients(t *testing.T) {
	var w conntrackWatch
	now := time.Now()
	var completed time.Time
	for _, step := range []struct {
		name         string
		after        time.Duration
		drops        uint32
		client, want bool
	}{
		{"old drops", 0, 7, false, false},
		{"the kernel evicts entries", inspectEvery, 7, false, false},
		{"it drops packets", inspectEvery, 9, false, true},
		{"a pause", inspectEvery, 9, false, true},
		{"clients get through anyway", inspectEvery, 12, true, false},
		{"they no longer do", fullFor - time.Second, 15, false, false},
		{"for a while", inspectEvery, 18, false, true},
		{"the drops have ended", fullFor, 18, false, false},
	} {
		now = now.Add(step.after)
		if step.client {
			completed = now
		}
		drops := func() (uint32, error) { return step.drops, nil }
		state, _ := w.judge(now, conntrack.Table{Count: 1000, Limit: 1000}, drops)
		found := Inputs{Now: now, Conntrack: state}.judgeConntrack(completed)
		if outage := found.Outage != ""; outage != step.want || (!outage && found.Doubt == "") {
			t.Errorf("%s: %+v; want an outage (%v), or else a doubt", step.name, found, step.want)
		}
	}
}
