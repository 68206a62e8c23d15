package vrrpstate

import (
	"testing"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestStatesAgreeWithThoseOfTheProtocol(t *testing.T) {
	tests := map[vrrp.State]State{vrrp.Init: Init, vrrp.Backup: Backup, vrrp.Master: Master, vrrp.Leaving: Leaving}
	for state, want := range tests {
		if got := Of(state); got != want || got.Holds() != state.Holds() {
			t.Errorf("%s is %q and holds: %t, want %q and %t", state, got, got.Holds(), want, state.Holds())
		}
	}
}
