package desired

import (
	"math"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"pgregory.net/rapid"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/testutil/configtest"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// kernelWeights returns the weights that a master loads for the configured ones.
func kernelWeights(scheduler string, weights []uint32) []uint32 {
	cfg := configtest.Pair("lvs1")
	s := &cfg.Services[0]
	s.Scheduler = scheduler
	s.Checks = nil
	s.Real = nil
	address := netip.MustParseAddr("10.0.0.0")
	for _, w := range weights {
		address = address.Next()
		s.Real = append(s.Real, config.Real{Address: address, Weight: w})
	}
	state := Compute(Inputs{Config: cfg, Roles: edgeRole(asMaster)})
	return slicesx.Map(state.Table[0].Dests, func(d ipvsctl.Dest) uint32 { return d.Weight })
}

func TestWeightsOfShChangeOnlyIfNecessary(t *testing.T) {
	tests := []struct {
		scheduler        string
		configured, want []uint32
	}{
		{"sh", []uint32{100, 100, 100, 100}, []uint32{1, 1, 1, 1}},
		{"sh", []uint32{100, 0, 300}, []uint32{1, 0, 3}},
		{"sh", []uint32{10, 20}, []uint32{10, 20}},
		{"sh", []uint32{65535, 1}, []uint32{255, 1}},
		{"sh", make([]uint32, 40), make([]uint32, 40)},
		{"wrr", []uint32{100, 300}, []uint32{100, 300}},
	}
	for _, c := range tests {
		if got := kernelWeights(c.scheduler, c.configured); !slices.Equal(got, c.want) {
			t.Errorf("%s with %v: the kernel gets %v, want %v", c.scheduler, c.configured, got, c.want)
		}
	}
}

func TestShGivesEachServerItsShare(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		weights := rapid.SliceOfN(rapid.Uint32Range(1, maxWeight), 1, 12).Draw(t, "weights")
		loaded := kernelWeights("sh", weights)
		buckets := make([]float64, len(weights))
		// Fill the table in rounds, as the kernel does.
		free := 256
		for turn := 0; free > 0; turn++ {
			server := turn % len(loaded)
			n := min(int(loaded[server]), free)
			buckets[server] += float64(n)
			free -= n
		}
		sum := 0.0
		for _, w := range weights {
			sum += float64(w)
		}
		for i, w := range weights {
			share := 256 * float64(w) / sum
			// Each other server may take one bucket more than its share.
			tolerance := share/8 + float64(len(weights))
			deviation := math.Abs(buckets[i] - share)
			if buckets[i] == 0 || deviation > tolerance {
				t.Fatalf("loaded as %v: server %d gets %v buckets, want %.1f", loaded, i, buckets[i], share)
			}
		}
	})
}

// Directors must agree on the weights, or a takeover would send clients to different servers.
func TestOrderOfServersDoesNotChangeTheWeightsOfSh(t *testing.T) {
	c := configtest.Pair("lvs1")
	s := &c.Services[0]
	s.Scheduler = "sh"
	s.Checks = nil
	s.Real = []config.Real{ // the first two share 255 buckets
		{Address: dest("11").Address, Weight: 1000},
		{Address: dest("12").Address, Weight: 1000},
		{Address: dest("13").Address, Weight: 1},
	}
	want := Compute(Inputs{Config: c, Roles: master()}).Table
	slices.Reverse(s.Real)
	if got := Compute(Inputs{Config: c, Roles: master()}).Table; !reflect.DeepEqual(got, want) {
		t.Errorf("in reverse order: %+v, want %+v", got, want)
	}
}
