package ledger

import "time"

// maxBacklog is how far a client may fall behind before it skips the requests that it missed.
const maxBacklog = time.Second

// Pacer determines when to send each request: at an even pace from a fixed start, so that delays do not add up. A
// delayed client catches up at twice the pace, not in a burst. Times are offsets from any fixed point.
type Pacer struct {
	period  time.Duration
	due     time.Duration // of the next request
	soonest time.Duration // half a period after the last request
}

// NewPacer returns a pacer for rate requests per second, at least 1. The first request is due at begin.
func NewPacer(begin time.Duration, rate int) *Pacer {
	return &Pacer{period: time.Second / time.Duration(rate), due: begin, soonest: begin}
}

// Next returns when to send the next request.
func (p *Pacer) Next() time.Duration { return max(p.due, p.soonest) }

// Sent records that the next request was sent at now, and returns how late that was. If the request is more than a
// second late, Sent skips the requests that were due in the meantime, and also returns their number.
func (p *Pacer) Sent(now time.Duration) (late time.Duration, skipped uint64) {
	late = max(now-p.due, 0)
	p.due += p.period
	p.soonest = now + p.period/2
	if behind := now - p.due; behind > maxBacklog {
		missed := behind / p.period
		skipped = uint64(missed)
		p.due += missed * p.period
	}
	return late, skipped
}
