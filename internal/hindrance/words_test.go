package hindrance

import (
	"testing"
)

func TestObjectionIsASentence(t *testing.T) {
	h := Of(LastResort, "process nginx").Described("process nginx is down")
	if got, want := h.Objection(), "process nginx is down"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
