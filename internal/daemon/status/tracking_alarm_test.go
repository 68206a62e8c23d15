package status

import (
	"fmt"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/notify"
)

func TestFailedAlarmsAreOneProblemWithTheirCount(t *testing.T) {
	reports := map[notify.Subject]notify.Report{
		{Name: "edge", Topic: notify.Verdict}: {State: "ok"},
	}
	for i := range 3 {
		server := notify.Subject{Service: true, Name: "web", Real: fmt.Sprint("192.0.2.1", i)}
		at := time.Unix(int64(i), 0)
		reports[server] = notify.Report{
			State: notify.RealDown, At: at, Problem: "refused", RetryAt: at.Add(time.Second),
		}
	}
	got := ""
	alarmProblem(func(format string, args ...any) { got += fmt.Sprintf(format, args...) }, reports)
	const want = `real server 192.0.2.12 of web: notification "real_down": refused; 2 more failed`
	if got != want {
		t.Errorf("%q, want %q", got, want)
	}
}
