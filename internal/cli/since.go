package cli

import (
	"fmt"
	"strconv"
	"strings"
	"time"
)

// sinceForms describes the values of --since.
const sinceForms = "an age such as 90s, 1h or 2d, or a time such as 02:45, yesterday or '2030-01-02 12:00'"

// parseSince returns the time that a value of --since names, or zero if it is empty. A text without a time zone is in
// that of now.
func parseSince(text string, now time.Time) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	words := strings.Join(strings.Fields(text), " ")
	if age, ok := parseAge(words); ok {
		return now.Add(-age), nil
	}

	today := now.Format(time.DateOnly)
	yesterday := now.AddDate(0, 0, -1).Format(time.DateOnly)
	dated := strings.NewReplacer("today", today, "yesterday", yesterday).Replace(words)
	if at, ok := parseDated(dated, now.Location()); ok {
		return at, nil
	}
	for _, day := range []string{today, yesterday} { // for a time of day
		if at, ok := parseDated(day+" "+words, now.Location()); ok && !at.After(now) {
			return at, nil
		}
	}
	return time.Time{}, fmt.Errorf("--since %q: expected %s", text, sinceForms)
}

// parseAge parses a duration that is not negative. It may begin with days, as in 2d or 2d12h.
func parseAge(text string) (age time.Duration, ok bool) {
	if number, rest, hasDays := strings.Cut(text, "d"); hasDays {
		days, err := strconv.ParseUint(number, 10, 16)
		if err != nil {
			return 0, false
		}
		text = fmt.Sprintf("%dh%s", 24*days, rest)
	}
	age, err := time.ParseDuration(text)
	return age, err == nil && age >= 0
}

// parseDated parses a date, which a time of day may follow. Seconds may have a fraction.
func parseDated(text string, zone *time.Location) (time.Time, bool) {
	layouts := []string{time.DateOnly, "2006-01-02 15:04", time.DateTime, "2006-01-02T15:04:05", time.RFC3339}
	for _, layout := range layouts {
		if at, err := time.ParseInLocation(layout, text, zone); err == nil {
			return at, true
		}
	}
	return time.Time{}, false
}
