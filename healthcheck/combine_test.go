package healthcheck

import (
	"testing"
	"time"
)

func TestCombinedVerdicts(t *testing.T) {
	early := time.Unix(100, 0)
	late := time.Unix(200, 0)
	up := Verdict{ID: "a", Status: Up, Reason: ReasonConnected, Checked: late, Since: early}
	down := Verdict{ID: "b", Status: Down, Reason: ReasonRefused, Checked: early, Since: late}
	unknown := Verdict{}
	half := up
	half.Share = Percent(50)
	third := up
	third.Share = Percent(30)
	third.Known = true
	warned := up
	warned.Warning = true
	warned.Reason = ReasonExpires
	tests := map[string]struct {
		combine func([]Verdict) Verdict
		of      []Verdict
		want    Verdict
	}{
		"all of none": {
			combine: All,
			of:      nil,
			want:    Verdict{},
		},
		"any of none": {
			combine: Any,
			of:      nil,
			want:    Verdict{},
		},
		"all of one": {
			combine: All,
			of:      []Verdict{down},
			want:    down,
		},
		"all: one down takes it down": {
			combine: All,
			of:      []Verdict{up, down, unknown},
			want:    Verdict{Status: Down, Reason: ReasonRefused, Since: late},
		},
		"all: one unjudged keeps it out": {
			combine: All,
			of:      []Verdict{up, unknown},
			want:    Verdict{Status: Unknown},
		},
		"any: one up suffices": {
			combine: Any,
			of:      []Verdict{down, unknown, up},
			want:    Verdict{Status: Up, Reason: ReasonConnected, Since: early},
		},
		"any: one unjudged is not down": {
			combine: Any,
			of:      []Verdict{down, unknown},
			want:    Verdict{Status: Unknown},
		},
		"any: all down": {
			combine: Any,
			of:      []Verdict{down, down},
			want:    Verdict{Status: Down, Reason: ReasonRefused, Since: late, Checked: early},
		},
		"all up": {
			combine: All,
			of:      []Verdict{up, up},
			want:    Verdict{Status: Up, Reason: ReasonConnected, Since: early, Checked: late},
		},
		"the least share counts": {
			combine: All,
			of:      []Verdict{half, up, third},
			want:    Verdict{Status: Up, Reason: ReasonConnected, Since: early, Checked: late, Share: Percent(30), Known: true},
		},
		"a warning of one is one of all": {
			combine: All,
			of:      []Verdict{up, warned},
			want:    Verdict{Status: Up, Reason: ReasonExpires, Since: early, Checked: late, Warning: true},
		},
		"the warning of one that is moot ": {
			combine: All,
			of:      []Verdict{warned, down},
			want:    Verdict{Status: Down, Reason: ReasonRefused, Since: late, Checked: early},
		},
	}
	for name, test := range tests {
		if got := test.combine(test.of); got != test.want {
			t.Errorf("%s: %+v, want %+v", name, got, test.want)
		}
	}
}
