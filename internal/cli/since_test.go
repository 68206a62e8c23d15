package cli

import (
	"strings"
	"testing"
	"time"
)

func TestSinceIsInLocalTime(t *testing.T) {
	zone := time.FixedZone("east", 10*60*60) // in UTC it is still the day before
	now := time.Date(2030, 3, 1, 8, 0, 0, 0, zone)
	tests := map[string]string{
		"90s":                      "03-01 07:58:30",
		"2d":                       "02-27 08:00:00",
		"1d12h":                    "02-27 20:00:00",
		"02:47":                    "03-01 02:47:00",
		"2:47":                     "03-01 02:47:00",
		"02:47:03.221":             "03-01 02:47:03.221",
		"23:30":                    "02-28 23:30:00",
		"today":                    "03-01 00:00:00",
		"yesterday":                "02-28 00:00:00",
		"yesterday 02:47":          "02-28 02:47:00",
		"2030-01-02":               "01-02 00:00:00",
		"2030-01-02 19:20:26.456 ": "01-02 19:20:26.456",
		"2030-01-02T12:00:00":      "01-02 12:00:00",
		"2030-01-02T12:00:00Z":     "01-02 22:00:00",
	}
	for text, want := range tests {
		at, err := parseSince(text, now)
		if got := at.In(zone).Format("2006-01-02 15:04:05.999"); err != nil || got != "2030-"+want {
			t.Errorf("%q is %s (%v), want 2030-%s", text, got, err, want)
		}
	}
	for _, text := range []string{" ", "5", "d", "-1h", "-1d", "1d5", "1d-1h", "999999d", "25:00", "2030-02-30"} {
		if at, err := parseSince(text, now); err == nil || !strings.Contains(err.Error(), sinceForms) {
			t.Errorf("%q is %v (%v), want an error with examples", text, at, err)
		}
	}
}
