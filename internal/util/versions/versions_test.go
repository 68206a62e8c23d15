package versions

import "testing"

func TestCompare(t *testing.T) {
	tests := []struct {
		a, b  string
		order int
		known bool
	}{
		{"0.9.0", "0.10.0", -1, true},
		{"1.0.0", "0.99.99", 1, true},
		{"v1.2.3-rc1", "1.2.3 d1c5c7bdb5cd", 0, true},
		{"nightly", "1.2.3", 0, false},
		{"1.2.3", "1.2", 0, false},
	}
	for _, test := range tests {
		if order, known := Compare(test.a, test.b); order != test.order || known != test.known {
			t.Errorf("Compare(%q, %q) = %d, %t, want %d, %t", test.a, test.b, order, known, test.order, test.known)
		}
	}
}
