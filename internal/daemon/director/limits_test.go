package director

import "time"

// The times and limits of the director's parts, as the tests of whole nodes expect them.
const (
	urgentInterval = 200 * time.Millisecond // between queries and between beacons during a split brain
	lostBeacons    = 2
	maxSenders     = 8 // of beacons
	unnoticedAfter = 8 * time.Second

	maxReplies    = 4 // to other directors, in a second
	silentTimeout = 30 * time.Second
	keepReplaced  = time.Minute // a key

	retryFollow = 30 * time.Second // of a change that was missed
	keepTimeout = 10 * time.Second

	unitsInterval = 5 * time.Second
)
