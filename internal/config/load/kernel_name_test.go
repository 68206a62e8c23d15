package load

import (
	"slices"
	"testing"
)

func TestKernelNameIsLookedUpOnce(t *testing.T) {
	var asked []string
	lookUp := newLoader(Options{KernelName: func(name string) string {
		asked = append(asked, name)
		return "main-" + name
	}}).opt.KernelName
	got := []string{lookUp("a"), lookUp("b"), lookUp("a")}
	if !slices.Equal(got, []string{"main-a", "main-b", "main-a"}) || !slices.Equal(asked, []string{"a", "b"}) {
		t.Errorf("got %q after asking for %q", got, asked)
	}
}
