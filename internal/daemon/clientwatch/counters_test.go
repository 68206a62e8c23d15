package clientwatch

import (
	"testing"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// A server without its tunnel answers with ICMP errors, which the kernel counts like answers.
func TestErrorsOfATunnelAreNoAnswersThatPass(t *testing.T) {
	play(t, "no tunnel", []ipvsctl.Forward{ipvsctl.TUN}, func(t *testing.T, k *kernel) {
		k.every(second, func() {
			e := k.open(alice)
			e.giveUp()
			e.stats[e.server].OutPackets++
		})
		if got := k.run(20); got != outage || k.last.Symptom != Unanswered {
			t.Errorf("there was %v: %+v, want an outage without answers", got, k.last)
		}
	})
}
