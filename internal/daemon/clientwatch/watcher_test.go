package clientwatch

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/linux/alarm"
	"github.com/haldir-lb/haldir/internal/util/syncx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

func TestWatcherPausesLongerAfterTwoSlowReadings(t *testing.T) {
	tests := map[time.Duration]time.Duration{
		100 * time.Millisecond: readEvery,
		time.Second:            10 * time.Second,
	}
	for took, want := range tests {
		synctest.Test(t, func(t *testing.T) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
			defer cancel()
			var began []time.Time
			oneListener := make([]Listener, 1)
			w := Watcher{
				Kernel: Kernel{
					Services: func(ctx context.Context, _ []ipvsctl.ServiceKey) (ipvsctl.LiveTable, error) {
						began = append(began, time.Now())
						return nil, syncx.Sleep(ctx, took)
					},
					Inspect: func(context.Context, time.Time, *config.Config) []doctor.ClientPort { return nil },
				},
				Work:  func(context.Context) (*config.Config, []Listener, error) { return nil, oneListener, nil },
				Sink:  func(Report) {},
				Timer: alarm.Runtime,
			}
			w.Run(ctx)
			pauses := []time.Duration{readEvery, want}
			for i, want := range pauses {
				ended := began[i].Add(took)
				pause := began[i+1].Sub(ended)
				if pause != want {
					t.Errorf("the pause after %d readings of %v is %v, want %v", i+1, took, pause, want)
				}
			}
		})
	}
}
