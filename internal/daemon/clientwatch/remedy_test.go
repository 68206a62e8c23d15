package clientwatch

import (
	"strings"
	"testing"

	"github.com/haldir-lb/haldir/internal/config"
)

func TestRemedyNamesBothReadings(t *testing.T) {
	tests := map[Symptom]string{
		OnlyNew:     ", or these clients ignore the answers, because open connections",
		Undelivered: ", or these clients ignore the answers",
		Abandoned:   ", or a monitor ignores the answers",
		Unreplied:   ", or these datagrams need no answer",
	}
	for symptom, harmless := range tests {
		got := Remedy(config.Service{Forward: "nat"}, Outcome{Symptom: symptom}, servers[0].Address)
		if !strings.Contains(got, "; either ") || !strings.Contains(got, harmless) {
			t.Errorf("got %q, want a fault%s", got, harmless)
		}
	}
}
