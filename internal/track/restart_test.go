package track

import (
	"testing"
	"time"
)

func TestOnlyARestartOnTheMasterMakesTheNextOneWait(t *testing.T) {
	for _, onMaster := range []bool{true, false} {
		all := Restarts{}
		now := time.Now()
		all.Fail("proxy", now, 0, now, onMaster)
		all.Recover("proxy", now.Add(25*time.Second))

		now = now.Add(time.Hour)
		all.Fail("proxy", now, 0, now, true)
		all.Advance(now.Add(5*time.Second), now)
		if all.Excuses("proxy") != onMaster {
			t.Errorf("after a long failure with onMaster = %t, the next one is excused: %t", onMaster, !onMaster)
		}
	}
}
