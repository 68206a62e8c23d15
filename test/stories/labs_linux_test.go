package stories

import (
	"path/filepath"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/haldir-lb/haldir/internal/lab"
)

func TestTwoLabsAtOnceDoNotDisturbEachOther(t *testing.T) {
	a := newCluster(t, lab.DefaultSpec(lab.ForwardNone), lab.Options{})
	b := newCluster(t, lab.DefaultSpec(lab.ForwardNone), lab.Options{})
	sameNamespace := a.Node("d1").NS.Name == b.Node("d1").NS.Name
	if a.Dir() == b.Dir() || sameNamespace {
		t.Fatalf("both labs are in %s", a.Dir())
	}
	vip := lab.HostPrefix(lab.IPv4.Segment, lab.HostVIP)
	if err := lab.AddAddress(a.Node("d1").NS, lab.Interface, vip); err != nil {
		t.Fatal(err)
	}
	if has, err := holdsAddress(b.Node("d1"), b.Spec.VIP()); has || err != nil {
		t.Errorf("the other lab's d1 has the address = %v, %v, want false", has, err)
	}
	if err := a.Close(); err != nil {
		t.Fatal(err)
	}
	awaitReachable(t, b.Node(lab.Router), b.Node("d1"))
}

// The first "ip netns add" on a machine mounts the folder of the namespaces onto itself, which would
// hide existing namespaces. Therefore the lab mounts it first.
func TestIPNetnsDoesNotHideTheNamespaces(t *testing.T) {
	c := newCluster(t, lab.DefaultSpec(lab.ForwardNone), lab.Options{})
	netnsRoot := filepath.Dir(c.Node(lab.Switch).NS.Path())
	if err := unix.Mount("", netnsRoot, "none", unix.MS_SHARED|unix.MS_REC, ""); err != nil {
		t.Errorf("sharing %s: %v, want it to be a mount point", netnsRoot, err)
	}
}
