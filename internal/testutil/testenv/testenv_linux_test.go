package testenv_test

import (
	"net"
	"slices"
	"testing"

	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

func TestRequiredListsNeeds(t *testing.T) {
	t.Setenv("HALDIR_TEST_REQUIRE", "root,ipvs")
	if !testenv.Required("ipvs") || testenv.Required("other") {
		t.Errorf("Required(ipvs), Required(other) = %v, %v, want true, false",
			testenv.Required("ipvs"), testenv.Required("other"))
	}
}

func TestNetnsHasOnlyALoopbackThatIsUp(t *testing.T) {
	ns := testenv.NewNetns(t)
	var links []net.Interface
	ns.Do(t, func() { links, _ = net.Interfaces() })
	// A kernel with tunnel modules adds their interfaces, which are down.
	links = slices.DeleteFunc(links, func(l net.Interface) bool { return l.Flags&net.FlagUp == 0 })
	if len(links) != 1 || links[0].Name != "lo" {
		t.Errorf("the interfaces that are up in a new namespace = %v, want only lo", links)
	}
}
