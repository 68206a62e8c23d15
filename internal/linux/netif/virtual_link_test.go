package netif

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"slices"
	"strings"
	"testing"
)

func TestVirtualLinkIsNamedAndAddressedByRFC9568(t *testing.T) {
	tests := []struct {
		parent string
		vrid   uint8
		six    bool
		want   string
	}{
		{"eth0", 51, forIPv4, "vr4.51.eth0 (00:00:5e:00:01:33 on eth0)"},
		{"eth0", 255, forIPv6, "vr6.255.eth0 (00:00:5e:00:02:ff on eth0)"},
		{"bond0.1", 255, forIPv4, "vr4.255.bond0.1 (00:00:5e:00:01:ff on bond0.1)"},
	}
	for _, test := range tests {
		got := NewVirtualLink(test.parent, test.vrid, test.six).String()
		if got != test.want {
			t.Errorf("%s, %d: %s, want %s", test.parent, test.vrid, got, test.want)
		}
	}
	long := NewVirtualLink("enp129s0f0np0", 255, forIPv4)
	other := NewVirtualLink("enp129s0f1np1", 255, forIPv4)
	if len(long.Name) != maxLinkName || !strings.HasPrefix(long.Name, "vr4.255.") {
		t.Errorf("the link of a long name is %q, want %d octets that begin with vr4.255.", long.Name, maxLinkName)
	}
	if long.Name == other.Name {
		t.Errorf("the links of two long names are both %q", long.Name)
	}
}

// fakeLinks is a kernel in memory.
type fakeLinks struct {
	list    []Link
	quiet   map[int]bool
	sysctls map[string]string
	did     []string
	muteErr error
}

func newFakeLinks() *fakeLinks {
	return &fakeLinks{
		list: []Link{
			{Name: "eth0", Index: 2, Up: true, Type: "device"},
			{Name: "mv0", Index: 3, Up: true, Type: "macvlan"},
		},
		quiet:   map[int]bool{},
		sysctls: map[string]string{"net/ipv4/conf/eth0/forwarding": "1", "net/ipv6/conf/eth0/forwarding": "0"},
	}
}

func (f *fakeLinks) logf(format string, args ...any) {
	f.did = append(f.did, fmt.Sprintf(format, args...))
}

func (f *fakeLinks) byIndex(index int) *Link {
	i := slices.IndexFunc(f.list, func(l Link) bool { return l.Index == index })
	return &f.list[i]
}

func (f *fakeLinks) links(context.Context) ([]Link, error) { return slices.Clone(f.list), nil }

func (f *fakeLinks) addDummy(name string) error {
	f.logf("add %s", name)
	f.list = append(f.list, Link{Name: name, Index: 10 + len(f.list), Type: "dummy", Virtual: true})
	return nil
}

func (f *fakeLinks) add(parent Link, l VirtualLink) error {
	f.logf("add %s", l.Name)
	f.list = append(f.list, Link{
		Name:    l.Name,
		Index:   10 + len(f.list),
		Parent:  parent.Index,
		MAC:     l.MAC[:],
		Type:    "macvlan",
		Virtual: true,
	})
	f.sysctls["net/ipv4/conf/"+l.Name+"/forwarding"] = "0"
	f.sysctls["net/ipv6/conf/"+l.Name+"/disable_ipv6"] = "0"
	return nil
}

func (f *fakeLinks) remove(index int) error {
	f.logf("remove %s", f.byIndex(index).Name)
	f.list = slices.DeleteFunc(f.list, func(l Link) bool { return l.Index == index })
	return nil
}

func (f *fakeLinks) setUp(index int, up bool) error {
	f.logf("%s up: %v", f.byIndex(index).Name, up)
	f.byIndex(index).Up = up
	return nil
}

func (f *fakeLinks) await(_ context.Context, raised []int) {
	for _, index := range raised {
		f.logf("await addresses of %s", f.byIndex(index).Name)
	}
}

func (f *fakeLinks) muted(index int) (bool, error) { return f.quiet[index], nil }

func (f *fakeLinks) mute(index int, mute bool) error {
	if f.muteErr != nil {
		return f.muteErr
	}
	f.logf("%s muted: %v", f.byIndex(index).Name, mute)
	f.quiet[index] = mute
	return nil
}

func (f *fakeLinks) readSysctl(path string) (string, error) {
	if value, ok := f.sysctls[path]; ok {
		return value, nil
	}
	return "", fs.ErrNotExist
}

func (f *fakeLinks) writeSysctl(path, value string) error {
	f.sysctls[path] = value
	return nil
}

// apply prepares and raises links, and returns the changes.
func (f *fakeLinks) apply(t *testing.T, desired ...VirtualLink) []string {
	t.Helper()
	f.did = nil
	director := Director{virtualKernel: f}
	prepared, err := director.PrepareLinks(t.Context(), desired)
	if err != nil || prepared.Err() != nil {
		t.Fatalf("PrepareLinks: %v, %v", err, prepared.Err())
	}
	raised, err := director.RaiseLinks(t.Context(), desired)
	if err != nil || raised.Err() != nil {
		t.Fatalf("RaiseLinks: %v, %v", err, raised.Err())
	}
	return f.did
}

func TestVirtualLinksFollowTheRole(t *testing.T) {
	f := newFakeLinks()
	link := NewVirtualLink("eth0", 51, forIPv4)
	otherVRID := NewVirtualLink("eth0", 52, forIPv4)
	up, muted := link, link
	up.Up = true
	muted.Up, muted.Muted = true, true
	steps := []struct {
		name string
		want []VirtualLink
		did  []string
	}{
		{"backup", []VirtualLink{link}, []string{"add vr4.51.eth0"}},
		{"master", []VirtualLink{up}, []string{"vr4.51.eth0 up: true"}},
		{"still", []VirtualLink{up}, nil},
		{"the successor has announced", []VirtualLink{muted}, []string{"vr4.51.eth0 muted: true"}},
		{"let go", []VirtualLink{link}, []string{"vr4.51.eth0 up: false"}},
		{"muted is not worth raising", []VirtualLink{muted}, nil},
		{"master again, with a voice", []VirtualLink{up}, []string{"vr4.51.eth0 muted: false", "vr4.51.eth0 up: true"}},
		{"muted again", []VirtualLink{muted}, []string{"vr4.51.eth0 muted: true"}},
		{"nobody took over", []VirtualLink{up}, []string{"vr4.51.eth0 muted: false"}},
		{"another VRID", []VirtualLink{otherVRID}, []string{"remove vr4.51.eth0", "add vr4.52.eth0"}},
		{"none", nil, []string{"remove vr4.52.eth0"}},
	}
	for _, step := range steps {
		if got := f.apply(t, step.want...); !slices.Equal(got, step.did) {
			t.Errorf("%s: did %q, want %q", step.name, got, step.did)
		}
	}
	f.apply(t, up)
	f.muteErr = errors.New("no traffic control")
	want := []string{"vr4.51.eth0 up: false"}
	if got := f.apply(t, muted); !slices.Equal(got, want) {
		t.Errorf("if the kernel cannot mute a link: did %q, want %q", got, want)
	}
}

// TestRaisedLinksAreAwaitedTogether verifies that RaiseLinks sets all links up before it waits for
// their addresses.
func TestRaisedLinksAreAwaitedTogether(t *testing.T) {
	f := newFakeLinks()
	f.byIndex(2).Carrier = true
	one := NewVirtualLink("eth0", 51, forIPv6)
	two := NewVirtualLink("eth0", 52, forIPv6)
	four := NewVirtualLink("eth0", 51, forIPv4)
	f.apply(t, one, two, four)
	one.Up = true
	two.Up = true
	four.Up = true
	want := []string{
		"vr6.51.eth0 up: true", "vr6.52.eth0 up: true", "vr4.51.eth0 up: true",
		"await addresses of vr6.51.eth0", "await addresses of vr6.52.eth0",
	}
	if got := f.apply(t, one, two, four); !slices.Equal(got, want) {
		t.Errorf("did %q, want %q", got, want)
	}
	if got := f.apply(t, one, two, four); len(got) != 0 {
		t.Errorf("again: did %q, want nothing", got)
	}
}

func TestVirtualLinksKeepLinksOfOtherPrograms(t *testing.T) {
	f := newFakeLinks()
	foreign := Link{
		Name:   "vr4.51.eth0",
		Index:  9,
		Parent: 2,
		Type:   "macvlan",
		MAC:    []byte{0, 0, 0x5e, 0, 1, 51},
	}
	f.list = append(f.list, foreign)
	orphan := NewVirtualLink("eth9", 52, forIPv4)
	orphan.Up = true
	tests := []struct {
		want   VirtualLink
		reason error
	}{
		{NewVirtualLink("eth0", 51, forIPv4), errNameTaken},
		{orphan, ErrNoInterface},
		{NewVirtualLink("mv0", 53, forIPv4), errOnMacvlan},
	}
	director := Director{virtualKernel: f}
	for _, test := range tests {
		result, err := director.PrepareLinks(t.Context(), []VirtualLink{test.want})
		refused := errors.Is(result.Err(), test.reason)
		if err != nil || !refused || len(f.did) != 0 {
			t.Errorf("%s: %v, %v, did %q; want %v", test.want, err, result.Err(), f.did, test.reason)
		}
	}
	if got := f.apply(t); len(got) != 0 {
		t.Errorf("no link is desired: did %q, want nothing", got)
	}
	orphan.Up = false
	if got := f.apply(t, orphan); len(got) != 0 {
		t.Errorf("the parent of a link that should be down is missing: did %q, want nothing", got)
	}
}

func TestVirtualLinkParameters(t *testing.T) {
	f := newFakeLinks()
	f.apply(t, NewVirtualLink("eth0", 51, forIPv4))
	tests := map[string]string{
		"net/ipv4/conf/vr4.51.eth0/forwarding":   "1",
		"net/ipv6/conf/vr4.51.eth0/disable_ipv6": "1",
	}
	for path, want := range tests {
		if got := f.sysctls[path]; got != want {
			t.Errorf("%s = %q, want %q", path, got, want)
		}
	}
}

func TestDummyIsAddedAndRemovedUnlessItIsForeign(t *testing.T) {
	f := newFakeLinks()
	dummy := VirtualLink{Name: "haldir0", Up: true}
	wantAtStart := []string{"add haldir0", "haldir0 up: true"}
	if did := f.apply(t, dummy); !slices.Equal(did, wantAtStart) {
		t.Errorf("the start did %q", did)
	}
	if did := f.apply(t, dummy); len(did) > 0 {
		t.Errorf("a repetition did %q", did)
	}
	if did := f.apply(t); !slices.Equal(did, []string{"remove haldir0"}) {
		t.Errorf("the stop did %q", did)
	}
	f.list = append(f.list, Link{Name: "haldir0", Index: 20, Type: "dummy"})
	if did := f.apply(t, dummy); len(did) > 0 {
		t.Errorf("the start changed the dummy of another program: %q", did)
	}
	if did := f.apply(t); len(did) > 0 {
		t.Errorf("the stop changed the dummy of another program: %q", did)
	}
}
