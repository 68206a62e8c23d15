package netif

import (
	"context"
	"errors"
	"net/netip"
	"testing"

	"github.com/google/go-cmp/cmp"
	"github.com/google/go-cmp/cmp/cmpopts"
	"github.com/google/nftables"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// checkReadBack sets several lists of rules in turn, then an empty one, and verifies each.
func checkReadBack[T Rule[T]](
	t *testing.T,
	read func(context.Context) (Rules[T], error),
	set func(context.Context, []T) error,
	sets ...[]T,
) {
	t.Helper()
	t.Cleanup(func() { _ = set(context.Background(), nil) })
	sets = append(sets, nil)
	for _, want := range sets {
		for range 2 { // a second call changes nothing
			if err := set(t.Context(), want); err != nil {
				t.Fatalf("%v: %v", want, err)
			}
			got, err := read(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			equate := cmp.Options{cmpopts.EquateComparable(netip.Addr{}), cmpopts.EquateEmpty()}
			wantTable := Rules[T]{Present: len(want) > 0, Rules: sortedSet(want)}
			if d := cmp.Diff(wantTable, got, equate); d != "" {
				t.Errorf("(-want +got):\n%s", d)
			}
		}
	}
}

func TestKernelClamps(t *testing.T) {
	testenv.Root(t)
	four := netip.MustParseAddr("192.0.2.100")
	six := netip.MustParseAddr("2001:db8::100")
	first := []Clamp{
		{Address: four, Port: 80, MSS: 1440},
		{Address: six, Port: 80, MSS: 1400},
		{Address: four, Port: 0, MSS: 1436},
	}
	second := []Clamp{{Address: four, Port: 80, MSS: 1400}}
	checkReadBack(t, realServer.ReadClamps, realServer.SetClamps, first, second)
	err := realServer.SetClamps(t.Context(), []Clamp{{Address: four, Port: 80, MSS: 0}})
	if err == nil {
		t.Error("a segment size of 0 is accepted")
	}
}

func TestKernelSilences(t *testing.T) {
	testenv.Root(t)
	one := Silence{netip.MustParseAddr("192.0.2.100")}
	other := Silence{netip.MustParseAddr("192.0.2.101")}
	can, err := realServer.CanSilence()
	if err != nil {
		t.Fatal(err)
	}
	if !can {
		err := realServer.SetSilences(t.Context(), []Silence{one})
		if _, ok := errors.AsType[*UnsupportedError](err); !ok {
			t.Errorf("error %v, want an UnsupportedError", err)
		}
		if testenv.Required("firewall") {
			t.Fatal("a kernel with rules for ARP is required here")
		}
		t.Skip("this kernel has no rules for ARP")
	}
	checkReadBack(t, realServer.ReadSilences, realServer.SetSilences, []Silence{other, one}, []Silence{one})
	conn, err := nftables.New()
	if err != nil {
		t.Fatal(err)
	}
	tables, err := conn.ListTablesOfFamily(nftables.TableFamilyARP)
	if err != nil || len(tables) != 0 {
		t.Errorf("%d tables are left (%v)", len(tables), err)
	}
	six := Silence{netip.MustParseAddr("2001:db8::1")}
	if err := realServer.SetSilences(t.Context(), []Silence{six}); err == nil {
		t.Error("a silence about an IPv6 address is accepted")
	}
}
