package drill

import (
	"testing"
	"time"
)

func TestWindow(t *testing.T) {
	tests := []struct {
		between string
		notOn   []string
		at      string
		open    bool
	}{
		{at: "2030-01-02 03:04", open: true},
		{between: "10:00-16:00", at: "2030-01-02 10:00", open: true},
		{between: "10:00-16:00", at: "2030-01-02 16:00", open: false},
		{between: "10:00-16:00", at: "2030-01-02 09:59", open: false},
		{between: "22:00-04:00", at: "2030-01-02 23:00", open: true},
		{between: "22:00-04:00", at: "2030-01-02 03:59", open: true},
		{between: "22:00-04:00", at: "2030-01-02 12:00", open: false},
		{between: "00:00-06:00", at: "2030-01-02 12:00", open: false},
		{notOn: []string{"2030-01-02"}, at: "2030-01-02 23:59", open: false},
		{notOn: []string{"2030-01-02"}, at: "2030-01-03 00:00", open: true},
		{notOn: []string{"2029-12-24", "2029-12-30..2030-01-02"}, at: "2030-01-01 12:00", open: false},
	}
	for _, test := range tests {
		w, err := ParseWindow(test.between, test.notOn)
		if err != nil {
			t.Fatal(err)
		}
		at, err := time.ParseInLocation("2006-01-02 15:04", test.at, time.Local)
		if err != nil {
			t.Fatal(err)
		}
		why := w.Closed(at)
		open := why == ""
		if open != test.open {
			t.Errorf("between %q, not on %q, at %s: %q", test.between, test.notOn, test.at, why)
		}
	}
	for _, bad := range []string{"10", "10:00", "10:00-10:00", "25:00-26:00", "10:00 - 16:00"} {
		if _, err := ParseWindow(bad, nil); err == nil {
			t.Errorf("between %q is accepted", bad)
		}
	}
	for _, bad := range []string{"24.12.2030", "2030-02-30", "2030-01-02..2030-01-01", ""} {
		if _, err := ParseWindow("", []string{bad}); err == nil {
			t.Errorf("not on %q is accepted", bad)
		}
	}
}
