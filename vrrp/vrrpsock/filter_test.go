package vrrpsock

import (
	"slices"
	"testing"

	"golang.org/x/net/bpf"

	"github.com/haldir-lb/haldir/vrrp"
)

func TestFilterAcceptsItsVRIDsAndNoOther(t *testing.T) {
	tests := []struct {
		family vrrp.Family
		packet []byte
		vrid   int // the offset of the VRID in packet
	}{
		{vrrp.IPv4, withOption, 25},
		{vrrp.IPv6, withOption[24:], 1},
	}
	sets := [][]uint8{{}, {0}, {1}, {255}, {51}, {31, 32, 33}, {1, 64, 65, 128, 200, 255}}
	for _, test := range tests {
		for _, set := range sets {
			var vrids vrrp.VRIDs
			for _, v := range set {
				vrids.Add(v)
			}
			vm, err := bpf.NewVM(filter(vrids, test.family))
			if err != nil {
				t.Fatal(err)
			}
			accepts := func(packet []byte) bool {
				keptOctets, err := vm.Run(packet)
				if err != nil {
					t.Fatal(err)
				}
				return keptOctets > 0
			}
			packet := slices.Clone(test.packet)
			for v := range 256 {
				packet[test.vrid] = byte(v)
				want := slices.Contains(set, uint8(v))
				if got := accepts(packet); got != want {
					t.Errorf("%v filter of %v accepts VRID %d: %v, want %v", test.family, set, v, got, want)
				}
			}
			withoutVRID := [][]byte{packet[:test.vrid], packet[:test.vrid-1]}
			for _, short := range withoutVRID {
				want := slices.Contains(set, 0)
				if got := accepts(short); got != want {
					t.Errorf("%v filter of %v accepts %d octets without VRID: %v, want %v",
						test.family, set, len(short), got, want)
				}
			}
		}
	}
}
