package traffic

import (
	"time"

	"github.com/haldir-lb/haldir/internal/drill/ledger"
)

// Pacer determines when to send each request, at the same even pace as a Client. Times are offsets from any fixed
// point.
type Pacer struct {
	pace    ledger.Pacer
	skipped uint64
}

// NewPacer returns a pacer for rate requests per second, at least 1. The first request is due at begin.
func NewPacer(begin time.Duration, rate int) *Pacer {
	return &Pacer{pace: *ledger.NewPacer(begin, rate)}
}

// Next returns when to send the next request.
func (p *Pacer) Next() time.Duration { return p.pace.Next() }

// Sent records that the next request was sent at now, and returns how late that was. If the request is more than a
// second late, Sent skips the requests that were due in the meantime.
func (p *Pacer) Sent(now time.Duration) (late time.Duration) {
	late, skipped := p.pace.Sent(now)
	p.skipped += skipped
	return late
}

// Skipped returns the number of requests that Sent has skipped.
func (p *Pacer) Skipped() uint64 { return p.skipped }
