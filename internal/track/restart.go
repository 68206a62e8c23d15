package track

import "time"

// startTime is how long a server may still take to start after the script that restarted it has exited.
const startTime = time.Second

// Restart is the failure of a tracker that a notify script may have caused, by restarting the tracked server. If it
// counted, the VIP would move, and the same script would run on the other node, forever.
type Restart struct {
	Began    time.Time     // when the first failed check started
	Recovery time.Duration // how long the tracker needs to see that the server is back
}

// CountsFrom returns when the failure starts to count, given the last time that a script was running. If the script had
// ended well before the failure began, that's right away.
func (r Restart) CountsFrom(scriptRanUntil time.Time) time.Time {
	started := scriptRanUntil.Add(startTime)
	if r.Began.After(started) {
		return time.Time{}
	}
	return started.Add(r.Recovery)
}
