package healthcheck

import (
	"cmp"
	"hash/fnv"
	"math/rand/v2"
	"time"
)

const (
	// The first checks of new targets are spread over firstWithin, or over firstEach times the number of targets if
	// that is longer.
	firstWithin = 250 * time.Millisecond
	firstEach   = 100 * time.Microsecond
	// A check is delayed by a random time of up to 1/jitterShare of its interval, so that it does not synchronize with
	// other periodic events.
	jitterShare = 20
	// Checks start together at ticks, because each wake-up of the process costs as much as several checks. Ticks are
	// 1/tickShare of the interval apart, but at most longestTick.
	tickShare   = 40
	longestTick = 25 * time.Millisecond
	// steadyAfter is the time without a failure after which a target counts as steady.
	steadyAfter = 10 * time.Minute
)

// phase returns a time within span that depends only on the ID. Many IDs are spread evenly.
func phase(id string, span time.Duration) time.Duration {
	h := fnv.New64a()
	h.Write([]byte(id))
	return time.Duration(h.Sum64() % uint64(span))
}

// firstCheck returns the time of the first check of a target that is added at the time now. The parameter count is the
// number of targets whose first checks are spread out.
func firstCheck(now time.Time, t Target, count int) time.Time {
	neededForAll := time.Duration(count) * firstEach
	span := max(firstWithin, neededForAll)
	span = min(span, t.Every)
	return now.Add(phase(t.ID, span))
}

// nextCheck returns the time of the next check: the first slot after the time now, plus jitter, rounded to a tick. A
// target has one slot in each interval, at the position that its phase determines. Slots and ticks are computed from
// the time base, not from the previous check, so delays and jitter never add up.
func nextCheck(base, now time.Time, id string, every time.Duration, random *rand.Rand) time.Time {
	slot := base.Add(phase(id, every))
	// If the slot is in the future, it is already the next one.
	if elapsed := now.Sub(slot); elapsed >= 0 {
		intervals := elapsed/every + 1
		slot = slot.Add(intervals * every)
	}

	maxJitter := every / jitterShare
	jitter := random.Int64N(int64(maxJitter) + 1)
	next := slot.Add(time.Duration(jitter))

	// Round up to a tick, or down if that would exceed the jitter.
	tick := min(every/tickShare, longestTick)
	sinceTick := next.Sub(base) % tick
	if sinceTick > 0 {
		next = next.Add(tick - sinceTick)
	}
	if next.Sub(slot) > maxJitter {
		next = next.Add(-tick)
	}
	return next
}

// doubtful reports whether recent results contradict the status.
func (e *entry) doubtful() bool { return e.verdict.Rising > 0 || e.verdict.Falling > 0 }

// steady reports whether the target has been up, and has passed all checks, for steadyAfter.
func (e *entry) steady(now time.Time) bool {
	longUp := e.verdict.Status == Up && now.Sub(e.verdict.Since) >= steadyAfter
	longWithoutTrouble := now.Sub(e.lastTrouble) >= steadyAfter
	return longUp && longWithoutTrouble
}

// interval returns the time to the next check, which depends on the status.
func (e *entry) interval(now time.Time) time.Duration {
	t := e.target
	switch {
	case e.doubtful():
		return cmp.Or(t.EveryDoubt, t.Every)
	case e.verdict.Status == Down:
		return cmp.Or(t.EveryDown, t.Every)
	case e.steady(now):
		return cmp.Or(t.EverySteady, t.Every)
	}
	return t.Every
}
