package drill

import (
	"fmt"
	"strings"
	"time"
)

// Window limits when drills may run.
type Window struct {
	// From and To are times of day such as 09:30. If the window spans midnight, To is earlier than From. If both are
	// empty, there is no limit.
	From, To string
	// Blocked lists the days on which no drill may run.
	Blocked []Days
}

// Days is a range of days in the format time.DateOnly.
type Days struct{ First, Last string }

// ParseWindow parses times such as "10:00-16:00" and days such as "2030-12-20..2031-01-06".
func ParseWindow(between string, notOn []string) (Window, error) {
	var w Window
	if between != "" {
		from, to, _ := strings.Cut(between, "-")
		begin, beginErr := time.Parse("15:04", from)
		end, endErr := time.Parse("15:04", to)
		if beginErr != nil || endErr != nil || begin.Equal(end) {
			return w, fmt.Errorf("%q: expected times of day such as 10:00-16:00, or 22:00-04:00 over midnight", between)
		}
		w.From = begin.Format("15:04")
		w.To = end.Format("15:04")
	}
	for _, text := range notOn {
		first, last, several := strings.Cut(text, "..")
		if !several {
			last = first
		}
		for _, day := range []string{first, last} {
			if _, err := time.Parse(time.DateOnly, day); err != nil {
				return w, fmt.Errorf("%q: expected a day such as 2030-12-24, or several such as 2030-12-20..2031-01-06", text)
			}
		}
		if last < first {
			return w, fmt.Errorf("%q ends before it starts", text)
		}
		w.Blocked = append(w.Blocked, Days{First: first, Last: last})
	}
	return w, nil
}

// Closed returns the reason why no drill may run now, or an empty string.
func (w Window) Closed(now time.Time) string {
	day := now.Format(time.DateOnly)
	for _, b := range w.Blocked {
		if b.First <= day && day <= b.Last {
			return fmt.Sprintf("drills are not allowed on %s", day)
		}
	}
	at := now.Format("15:04")
	open := w.From <= at && at < w.To
	if w.To < w.From { // over midnight
		open = w.From <= at || at < w.To
	}
	limited := w.From != w.To
	if limited && !open {
		return fmt.Sprintf("it is %s, and drills are allowed only between %s and %s", at, w.From, w.To)
	}
	return ""
}
