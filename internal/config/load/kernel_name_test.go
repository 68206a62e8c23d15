package load

import (
	"slices"
	"testing"
)

func TestKernelNameIsLookedUpOnce(t *testing.T) {
	var asked []string
	kernelName := func(name string) string {
		asked = append(asked, name)
		return "main-" + name
	}
	l := newLoader(Options{KernelName: kernelName})
	lookUp := l.opt.KernelName
	got := []string{lookUp("a"), lookUp("b"), lookUp("a")}
	if !slices.Equal(got, []string{"main-a", "main-b", "main-a"}) {
		t.Errorf("got %q", got)
	}
	if !slices.Equal(asked, []string{"a", "b"}) {
		t.Errorf("asked for %q, want each name once", asked)
	}
}
