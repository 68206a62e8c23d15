package ledger

import "time"

// TickLength is the length of one tick. A tick is returned when the next one has passed.
const TickLength = 100 * time.Millisecond

// tick returns the tick in which a request was sent. If Ticks has already returned that tick, changes to the result
// have no effect.
func (l *Ledger) tick(sent time.Duration) *Tick {
	i := int(sent/TickLength) - l.ticksReturned
	if i < 0 {
		return &Tick{Answered: map[string]int{}}
	}
	for len(l.ticks) <= i {
		number := l.ticksReturned + len(l.ticks)
		offset := time.Duration(number) * TickLength
		at := l.begin.Add(offset)
		l.ticks = append(l.ticks, Tick{Stream: l.stream, At: at, Answered: map[string]int{}})
	}
	return &l.ticks[i]
}

// Ticks returns the ticks that were completed since the last call. It also books old requests, which frees their
// memory.
func (l *Ledger) Ticks(now time.Duration) []Tick {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.settle(now)
	l.tick(now)                          // there are also ticks without requests
	completed := int(now/TickLength) - 1 // the next tick must have passed too
	n := max(0, completed-l.ticksReturned)
	done := l.ticks[:n:n]
	l.ticks = l.ticks[n:]
	l.ticksReturned += n
	return done
}
