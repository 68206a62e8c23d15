package linger

import (
	"testing"
	"time"
)

// hearThird adds a third node, which reports the same as the second.
func (m *machine) hearThird() {
	third := m.view.Peers[0]
	third.Node = "third"
	m.view.Peers = append(m.view.Peers, third)
}

func TestThreeMastersFormNoRing(t *testing.T) {
	t.Run("as master", func(t *testing.T) {
		p := pairWithPause(t, 0, shortInterval)
		p.takeOverInSilence()
		p.now = p.now.Add(time.Second)
		p.successor.hear(p.old)
		p.successor.want("in a pair", "relay")
		p.successor.hearThird()
		p.passUnheard(confirmTimeout)
		p.successor.want("with a third node")
	})
	t.Run("at a takeover", func(t *testing.T) {
		p := pairWithPause(t, maxPause, shortInterval)
		p.successor.hearThird()
		p.takeOverInSilence()
		p.successor.want("beside two masters")
	})
}
