package facts

import (
	"net/netip"
	"testing"

	"github.com/google/nftables"
	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/linux/nft"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestFirewallThatChangesDuringATestIsTestedAgain(t *testing.T) {
	cases := []struct {
		disturbed   int // the number of tests during which the firewall changes
		wantTests   int
		wantTrusted bool
	}{
		{disturbed: 0, wantTests: 1, wantTrusted: true},
		{disturbed: 1, wantTests: 2, wantTrusted: true},
		{disturbed: 2, wantTests: 2, wantTrusted: false},
	}
	for _, c := range cases {
		tests := 0
		s := repeatIfDisturbed(func() *Segment {
			tests++
			return &Segment{Disturbed: tests <= c.disturbed}
		})
		trusted := s.Untraced == ""
		if tests != c.wantTests || trusted != c.wantTrusted {
			t.Errorf("%+v: %d tests, with the doubt %q", c, tests, s.Untraced)
		}
	}
}

func TestKernelShowsAChangeAtTheEndOfATest(t *testing.T) {
	testenv.Root(t)
	local := netip.MustParseAddrPort("127.0.0.1:80")
	packets := []nftrace.Packet{{Out: "lo", Protocol: unix.IPPROTO_UDP, Source: local, Destination: local}}
	testenv.NewNetns(t).Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		administrator, err := nft.New()
		testenv.Must(t, err)
		for _, changes := range []bool{false, true} {
			var s Segment
			finish := s.observeFirewall(t.Context(), packets)
			if changes {
				administrator.AddTable(&nftables.Table{Family: nftables.TableFamilyINet, Name: "filter"})
				testenv.Must(t, administrator.Flush())
			}
			finish()
			generation, err := nft.Generation()
			testenv.Must(t, err)
			if outdated := generation != s.Generation; outdated != changes {
				t.Errorf("changes: %v, but the kernel has generation %d, and the test %+v", changes, generation, s)
			}
		}
	})
}

func TestFirewallIsBusyDuringAnotherTest(t *testing.T) {
	testenv.Root(t)
	testenv.NewNetns(t).Do(t, func() {
		other, err := nftrace.Start()
		testenv.Must(t, err)
		if s := LookAtFirewall(t.Context(), []nftrace.Packet{{}}); !s.Busy {
			t.Errorf("%+v, want it busy", s)
		}
		_, err = other.Stop()
		testenv.Must(t, err)
	})
}
