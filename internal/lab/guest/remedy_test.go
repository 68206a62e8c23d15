package guest

import "testing"

func TestRemedyFitsTheSystem(t *testing.T) {
	tests := map[string]struct {
		system system
		want   string
	}{
		"ordinary user": {system{sudo: true, apt: true, supported: true}, "sudo make"},
		"without sudo":  {system{apt: true, supported: true}, "make   # as root"},
		"arm64":         {system{root: true, sudo: true, apt: true}, "make   # on an x86-64 machine"},
		"arm64 by sudo": {system{root: true, bySudo: true, sudo: true}, "sudo make   # on an x86-64 machine"},
		"Fedora":        {system{root: true, supported: true}, "make   # on Debian, or in a container with Debian"},
		"offline": {
			system{root: true, apt: true, supported: true}, "make   # once apt can download and install packages",
		},
	}
	for name, test := range tests {
		if got := test.system.remedy("make"); got != test.want {
			t.Errorf("%s: %q, want %q", name, got, test.want)
		}
	}
}
