package track

import (
	"time"

	"github.com/haldir-lb/haldir/internal/util/timex"
)

const (
	// startTime is how long a server may still take to start after the script that restarted it has exited.
	startTime = time.Second
	// maxRestart is the longest failure that we take for a restart afterward.
	maxRestart = time.Minute
)

// Restarts holds the failures of trackers that a notify script may have caused, by restarting the tracked server. If
// they counted, the VIP would move, and the same script would run on the other node, forever. Its keys are target IDs.
type Restarts map[string]restart

type restart struct {
	began    time.Time     // when the first failed check started; zero while the tracker is up
	recovery time.Duration // how long the tracker needs to see that the server is back
	onMaster bool          // on a backup, the operator may have stopped the server after a handover
	counts   bool          // the failure has lasted too long
	// took is how long the last such failure on the master lasted. It's all that we know about a script that doesn't
	// wait for its server.
	took time.Duration
}

// Fail records that a tracker has gone down. ranUntil is the last time that a script was running.
func (all Restarts) Fail(target string, began time.Time, recovery time.Duration, ranUntil time.Time, onMaster bool) {
	if !began.After(ranUntil.Add(startTime)) {
		all[target] = restart{began: began, recovery: recovery, onMaster: onMaster, took: all[target].took}
	}
}

// Recover records that a tracker is up.
func (all Restarts) Recover(target string, now time.Time) {
	r := all[target]
	if took := now.Sub(r.began); !r.began.IsZero() && !r.onMaster {
		all[target] = restart{took: r.took}
	} else if took < maxRestart {
		all[target] = restart{took: took}
	} else if !r.began.IsZero() {
		delete(all, target)
	}
}

// Advance makes the failures count that have outlasted their script, and returns when the next one will.
func (all Restarts) Advance(now, ranUntil time.Time) (next time.Time) {
	for target, r := range all {
		if !all.Excuses(target) {
			continue
		}
		countsFrom := timex.Later(ranUntil.Add(startTime+r.recovery), r.began.Add(r.took+r.took/2))
		r.counts = !now.Before(countsFrom)
		if !r.counts {
			next = timex.Earlier(next, countsFrom)
		}
		all[target] = r
	}
	return next
}

// Excuses reports whether a tracker has a failure that doesn't count yet.
func (all Restarts) Excuses(target string) bool {
	return !all[target].began.IsZero() && !all[target].counts
}
