package node

import (
	"reflect"
	"testing"

	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
)

// Directors prefer IPv4 for their messages.
func TestPeerPathsOfFamilies(t *testing.T) {
	c := configtest.DualStack("lvs1")
	if got := NewIndex(c).Paths; len(got) != 1 || got[0].IPv6 {
		t.Errorf("paths %+v, want one over IPv4", got)
	}
	c.VRRP[0].Addresses = c.VRRP[0].Addresses[1:]
	want := []peer.Path{{Interface: "eth0", IPv6: true}}
	if got := NewIndex(c).Paths; !reflect.DeepEqual(got, want) {
		t.Errorf("paths %+v, want %+v", got, want)
	}
}
