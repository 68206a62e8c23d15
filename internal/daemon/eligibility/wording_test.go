package eligibility

import (
	"testing"

	"github.com/haldir-lb/haldir/internal/hindrance"
)

func TestObjectionIsASentence(t *testing.T) {
	h := hindrance.Of(hindrance.LastResort, "process nginx").Described("process nginx is down")
	if got, want := Objection(h), "process nginx is down"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}
