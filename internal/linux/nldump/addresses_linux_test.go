package nldump_test

import (
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/linux/nldump"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestAddressesAreThoseOfPackageNet(t *testing.T) {
	host := testenv.NewNetns(t)
	host.Connect(t, "lan", testenv.NewNetns(t)) // without a carrier, so no address appears later
	host.Do(t, func() {
		testenv.Must(t, testenv.SetUp("lo"))
		testenv.Must(t, testenv.SetUp("lan", "192.0.2.1/24", "192.0.2.2/32", "2001:db8::1/64"))
		interfaces, err := net.Interfaces()
		testenv.Must(t, err)
		const missingInterface = 1 << 20
		byIndex := map[int][]nldump.Address{missingInterface: nil}
		for _, ifi := range interfaces {
			addresses, err := ifi.Addrs()
			testenv.Must(t, err)
			for _, a := range addresses {
				address := nldump.Address{Index: ifi.Index, Prefix: netip.MustParsePrefix(a.String())}
				byIndex[ifi.Index] = append(byIndex[ifi.Index], address)
				byIndex[nldump.AllInterfaces] = append(byIndex[nldump.AllInterfaces], address)
			}
		}
		same := func(a, b nldump.Address) bool { return a.Index == b.Index && a.Prefix == b.Prefix }
		for index, want := range byIndex {
			if got, err := nldump.Addresses(index); err != nil || !slices.EqualFunc(got, want, same) {
				t.Errorf("Addresses(%d) = %v, %v; want %v", index, got, err, want)
			}
		}
	})
}
