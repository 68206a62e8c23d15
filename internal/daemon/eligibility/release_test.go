package eligibility

import "testing"

func TestTooOld(t *testing.T) {
	tests := []struct {
		own, other string
		want       bool
	}{
		{"0.14.0", "0.12.0 32908420c0de", true},
		{"0.14.0", "0.9.0", true},
		{"0.14.0", "development 32a9bfec0de0", true},
		{"0.14.0", "v0.0.0-20260101000000-32a9bfec0de0", true},
		{"nightly", "0.11.0", true},
		{"0.14.0", "0.13.0 76b6d668c0de", false},
		{"0.14.0", "1.0.0", false},
		{"0.14.0", "nightly", false},
		{"0.0.2+local", "0.0.1+local", false},
	}
	for _, test := range tests {
		in := Inputs{Release: test.own}
		if got := in.TooOld(test.other); got != test.want {
			t.Errorf("%s finds %s too old: %t, want %t", test.own, test.other, got, test.want)
		}
	}
}
