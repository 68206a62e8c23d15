package linger

import (
	"testing"
	"time"
)

// The kernel's rules keep three masters from passing a packet around.
func TestThirdNodeDoesNotPreventARelay(t *testing.T) {
	hearThird := func(m *machine) {
		third := m.view.Peers[0]
		third.Node = "lvs3"
		m.view.Peers = append(m.view.Peers, third)
	}
	p := pairWithPause(t, maxPause, shortInterval)
	hearThird(p.successor)
	p.takeOverInSilence()
	p.successor.want("at the takeover", "relay")
	p.pass(time.Second)
	hearThird(p.successor)
	p.passUnheard(confirmTimeout)
	p.successor.want("as one of three masters", "relay")
}
