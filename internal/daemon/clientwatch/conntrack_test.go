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
		state, err := w.judge(now, conntrack.Table{Count: step.count, Limit: step.limit})
		if !strings.Contains(fmt.Sprint(err), step.want) || state.Full != (step.want == full) {
			t.Errorf("step %d: %+v, %v; want %q", i, state, err, step.want)
		}
	}
}
