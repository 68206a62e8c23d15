package keepalived

import (
	"math"
	"strconv"
	"strings"
	"time"
)

// This file reads the lines of virtual servers, real servers and checks. Unless noted otherwise, keepalived ignores an
// invalid line there, so that an earlier line or the enclosing block decides.

// lastValid returns the last of some lines that is valid, or nil. It reports the others as not being the given thing.
func (t *translator) lastValid(lines []*statement, thing string, valid func(*statement) bool) (last *statement) {
	for _, line := range lines {
		switch {
		case valid(line):
			last = line
		case len(line.args) == 0:
			t.notes.todo(line.Place, line.name, "has no value, so it was left out")
		default:
			t.notes.todo(line.Place, line.text(), "not %s, so keepalived ignores it", thing)
		}
	}
	return last
}

// numberRule is how keepalived reads the number after a keyword.
type numberRule struct {
	low, high int64
	// lenient is true if it reads only the leading digits, so that "5;" is 5, and a word is 0.
	lenient bool
}

// read returns the number in a text, and whether keepalived uses it.
func (r numberRule) read(text string) (n int64, valid bool) {
	if r.lenient && text != "" && !strings.HasPrefix(text, "-") {
		text = "0" + leading(strings.TrimPrefix(text, "+"), digits)
	}
	n, err := strconv.ParseInt(text, 10, 64)
	return n, err == nil && r.low <= n && n <= r.high
}

const digits = "0123456789"

// leading returns the beginning of a text that consists of some characters.
func leading(text, characters string) string {
	return strings.TrimSuffix(text, strings.TrimLeft(text, characters))
}

// lastNumber returns the last valid one of some lines with its number, or nil and 0.
func (t *translator) lastNumber(lines []*statement, rule numberRule) (*statement, int64) {
	thing := "a number from " + strconv.FormatInt(rule.low, 10) + " to " + strconv.FormatInt(rule.high, 10)
	line := t.lastValid(lines, thing, func(line *statement) bool {
		_, valid := rule.read(line.arg(0))
		return valid
	})
	if line == nil {
		return nil, 0
	}
	n, _ := rule.read(line.arg(0))
	if _, err := strconv.ParseInt(line.arg(0), 10, 64); err != nil {
		t.notes.todo(line.Place, line.text(), "not a number, but keepalived reads it as %d", n)
	}
	return line, n
}

// The rules for numbers that several keywords share.
var (
	anyCount      = numberRule{low: 0, high: math.MaxUint32, lenient: true}
	portNumber    = numberRule{low: 0, high: math.MaxUint16}
	positiveCount = numberRule{low: 1, high: math.MaxUint32}
)

// checkTime returns a time of a check from the first block that sets it, with its line. Without one, it returns nil and
// the fallback.
func (t *translator) checkTime(name string, fallback time.Duration, from ...*statement) (*statement, time.Duration) {
	acceptsZero := name == "delay_before_retry"
	for _, s := range from {
		var found *statement
		var d time.Duration
		t.lastValid(s.all(name), "a number of seconds", func(line *statement) bool {
			text := line.arg(0)
			seconds, _ := strconv.ParseFloat(leading(text, digits+"."), 64) // zero after an error
			if text == "" || strings.HasPrefix(text, "-") {
				return false
			}
			if seconds == 0 && !acceptsZero {
				return strings.HasPrefix(text, "0") // a common way to ask for the default
			}
			const maxSeconds = 1e7
			found = line
			d = time.Duration(min(seconds, maxSeconds) * float64(time.Second)).Round(time.Microsecond)
			return true
		})
		if found == nil {
			continue
		}
		if _, err := strconv.ParseFloat(found.arg(0), 64); err != nil {
			t.notes.differs(found.Place, found.text(), "not a plain number of seconds, and became %s", readable(d))
		}
		return found, d
	}
	return nil, fallback
}

// after returns the lines with some names that follow another line of the block. It reports the earlier ones.
func (t *translator) after(s *statement, first []*statement, what string, names ...string) (later []*statement) {
	for _, line := range s.all(names...) {
		if len(first) > 0 && first[0].order <= line.order {
			later = append(later, line)
		} else {
			t.notes.todo(line.Place, line.name, "does not follow %s, so keepalived ignores it", what)
		}
	}
	return later
}
