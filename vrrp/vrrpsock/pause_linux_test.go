package vrrpsock_test

import (
	"fmt"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/vrrp"
)

func (h *host) awaitPacketSockets(want int) {
	h.Helper()
	testenv.Await(h.TB, fmt.Sprintf("%d packet sockets for IP", want), func() (met bool) {
		h.ns.Do(h.TB, func() { met = testenv.IPPacketSockets(h.TB) == want })
		return met
	})
}

func TestMasterHearsDroppedAdvertsAfterAPause(t *testing.T) {
	forEachTransport(t, func(t *testing.T, configFor configFunc) {
		s := newSegment(t)
		a := s.addHost("a", alpha, alpha6)
		b := s.addHost("b", beta, beta6)
		master := a.startDirector(configFor(100))
		master.await(vrrp.Master, vrrp.ReasonMasterDown)
		a.awaitPacketSockets(1)
		master.PauseEarly(true)
		a.awaitPacketSockets(0)

		a.setFirewall("input", "drop")
		master.PauseEarly(false)
		b.startDirector(configFor(200))
		master.await(vrrp.Backup, yieldReasons...)
	})
}
