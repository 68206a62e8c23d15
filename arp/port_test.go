package arp

import (
	"net/netip"
	"slices"
	"testing"
)

// If the MAC address moves with the address, only switches have to learn, and one frame is
// enough.
func TestMovingMACIsAnnouncedOnlyByReplies(t *testing.T) {
	four := netip.MustParseAddr("192.0.2.100")
	six := netip.MustParseAddr("2001:db8::100")
	tests := []struct {
		addr   netip.Addr
		moving bool
		want   []Form
	}{
		{four, false, []Form{RequestForm, ReplyForm}},
		{four, true, []Form{ReplyForm}},
		{six, false, []Form{AdvertisementForm}},
		{six, true, []Form{AdvertisementForm}},
	}
	for _, test := range tests {
		if got := formsOf(test.addr, test.moving); !slices.Equal(got, test.want) {
			t.Errorf("%s, moving %v: forms %v, want %v", test.addr, test.moving, got, test.want)
		}
	}
}
