package phrase

import (
	"fmt"
	"strings"
	"time"
)

const day = 24 * time.Hour

// Style is a way to write a duration. All but Exact round down.
type Style int

// The styles, with the example of 5 minutes and 7.25 seconds.
const (
	Exact    Style = iota // "5m7.25s", as in the configuration
	TwoUnits              // "5m7s"
	OneUnit               // "5m", for a table
	InWords               // "5 min", for a sentence
)

// Duration formats a duration.
func Duration(d time.Duration, style Style) string {
	switch style {
	case TwoUnits:
		return twoUnits(max(0, d))
	case OneUnit:
		return oneUnit(max(0, d))
	case InWords:
		return inWords(d)
	}
	return exact(d)
}

// exact omits the zero units that time.Duration appends: "1h", not "1h0m0s".
func exact(d time.Duration) string {
	text := d.String()
	if strings.HasSuffix(text, "m0s") {
		text = strings.TrimSuffix(text, "0s")
	}
	if strings.HasSuffix(text, "h0m") {
		text = strings.TrimSuffix(text, "0m")
	}
	return text
}

func twoUnits(d time.Duration) string {
	switch {
	case d < time.Second:
		return exact(d.Truncate(time.Millisecond))
	case d < time.Minute:
		return exact(d.Truncate(100 * time.Millisecond))
	case d < day:
		return exact(d.Truncate(time.Second))
	}
	days := d / day
	hours := (d % day) / time.Hour
	return fmt.Sprintf("%dd%dh", days, hours)
}

func oneUnit(d time.Duration) string {
	switch {
	case d < 2*time.Minute:
		return fmt.Sprintf("%ds", d/time.Second)
	case d < 2*time.Hour:
		return fmt.Sprintf("%dm", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%dh", d/time.Hour)
	}
	return fmt.Sprintf("%dd", d/day)
}

func inWords(d time.Duration) string {
	switch {
	case d < time.Second:
		return fmt.Sprintf("%d ms", d/time.Millisecond)
	case d < time.Minute:
		return fmt.Sprintf("%d s", d/time.Second)
	case d < time.Hour:
		return fmt.Sprintf("%d min", d/time.Minute)
	case d < 2*day:
		return fmt.Sprintf("%d h", d/time.Hour)
	}
	return fmt.Sprintf("%d days", d/day)
}
