package guest

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"
)

func TestOnlyALongStepIsReportedAgain(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var got []string
		r := &reminder{progress: func(step string) { got = append(got, step) }}
		r.begin("downloading")
		time.Sleep(70 * time.Second)
		r.begin("booting")
		time.Sleep(20 * time.Second)
		r.stop()
		time.Sleep(time.Hour)
		if want := []string{"downloading", "still downloading", "still downloading", "booting"}; !slices.Equal(got, want) {
			t.Errorf("the progress is %q, want %q", got, want)
		}
	})
}
