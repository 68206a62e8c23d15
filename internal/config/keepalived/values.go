package keepalived

import (
	"net/netip"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/util/lazyregexp"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// bareAddress returns an address without its prefix length, which keepalived ignores.
func bareAddress(s string) string {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p.Addr().String()
	}
	return s
}

// bounds is a range of numbers, including both ends.
type bounds struct{ low, high int }

func between(low, high int) bounds { return bounds{low: low, high: high} }

// number reads the first argument. If it is invalid, keepalived uses the fallback.
func (t *translator) number(s *statement, valid bounds, fallback int) int {
	return t.numberAt(s, 0, valid, fallback)
}

// numberAt is like number, for the argument i.
func (t *translator) numberAt(s *statement, i int, valid bounds, fallback int) int {
	if s == nil {
		return fallback
	}
	n, err := strconv.Atoi(s.arg(i))
	inRange := n >= valid.low && n <= valid.high
	if err == nil && inRange {
		return n
	}
	t.notes.todo(s.Place, s.text(), "not a number from %d to %d, so keepalived uses %d", valid.low, valid.high, fallback)
	return fallback
}

// seconds reads the first argument as a time in seconds, which may have a fraction.
func (t *translator) seconds(s *statement, fallback time.Duration) time.Duration {
	return t.secondsAt(s, 0, fallback)
}

// secondsAt is like seconds, for the argument i.
func (t *translator) secondsAt(s *statement, i int, fallback time.Duration) time.Duration {
	if s == nil {
		return fallback
	}
	const maxSeconds = 1e7
	f, err := strconv.ParseFloat(s.arg(i), 64)
	inRange := f >= 0 && f < maxSeconds // false for NaN
	if err != nil || !inRange {
		t.notes.todo(s.Place, s.text(), "not a number of seconds, so keepalived uses %s", readable(fallback))
		return fallback
	}
	microseconds := int64(f*1e6 + 0.5) // rounded
	return time.Duration(microseconds) * time.Microsecond
}

// findDuration reads a time of a block. keepalived ignores a time of 0, and uses the default value. It also returns the
// line that sets the time, or nil for the default value.
func (t *translator) findDuration(name string, fallback time.Duration, s *statement) (*statement, time.Duration) {
	if line := s.get(name); line != nil {
		if d := t.seconds(line, fallback); d > 0 {
			return line, d
		}
	}
	return nil, fallback
}

// clamp limits a duration to the range that haldir accepts, and rounds it to a multiple of step. It adds a note if that
// changes the value.
func (t *translator) clamp(s *statement, d, low, high, step time.Duration) time.Duration {
	legal := max(d, low)
	legal = min(legal, high)
	legal = max(legal.Round(step), low)
	if legal != d {
		t.notes.differs(s.Place, s.text(), "became %s", readable(legal))
	}
	return legal
}

// parsePrefix reads an address with or without a prefix length.
func parsePrefix(s string) (p netip.Prefix, ok bool) {
	if p, err := netip.ParsePrefix(s); err == nil {
		return p, true
	}
	a, err := netip.ParseAddr(s)
	if err != nil || a.Zone() != "" {
		return netip.Prefix{}, false
	}
	return netip.PrefixFrom(a, a.BitLen()), true
}

var notInName = lazyregexp.New(`[^\w.-]`)

// validName replaces the characters that a name in haldir cannot have.
func validName(s string) string {
	const maxLength = 63
	s = notInName().ReplaceAllString(s, "-")
	s = strings.TrimRight(s, "-")
	s = strings.TrimLeft(s, "-._")
	return s[:min(len(s), maxLength)]
}

// firstOf returns the first value that matches, or nil.
func firstOf[T any](values []*T, matches func(*T) bool) *T {
	first, _ := slicesx.Find(values, matches)
	return first
}
