package status

import (
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/policy"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// waitOf explains why a backup hasn't preempted the master. age is how old w is, and is deducted from the time left. It
// returns nil if the backup isn't waiting.
func waitOf(w peermsg.Wait, age time.Duration) *api.Wait {
	reason := policy.Reason(w.Reason)
	switch reason {
	case "":
		return nil
	case policy.Worse:
		return &api.Wait{Reason: w.Reason, Text: "does not preempt: " + w.Loss}
	}

	left := max(time.Duration(w.TakeoverInMS)*time.Millisecond-age, time.Second)
	inWords := phrase.Duration(left.Round(time.Second), phrase.TwoUnits)
	text := "takes over in " + inWords
	switch reason {
	case policy.Higher:
		text += ", after preempt_delay"
	case policy.CatchingUp:
		text += ": waiting for fresh health results and the connection table"
	case policy.NoMessage:
		text += " at the latest: waiting for a message from the master"
	case policy.Untested:
		text += " at the latest: waiting for the firewall test"
	case policy.Unchecked:
		text += " at the latest: it has not yet checked its real servers"
	}
	return &api.Wait{Reason: w.Reason, Text: text, Left: api.MillisecondsOf(left)}
}
