package netif

import (
	"context"
	"errors"
	"fmt"
	"hash/fnv"
	"io/fs"
	"net"
	"slices"

	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// virtualGroup is the link group of our links (`ip link show group 1751215204`): "hald".
const virtualGroup = 0x68616c64

// maxLinkName is IFNAMSIZ without the final NUL.
const maxLinkName = 15

// VirtualLink is an interface on top of another one, with the MAC address of a virtual router
// (RFC 9568, section 7.3). It receives frames for that address, and answers ARP for its IP
// addresses, only while it is up. Without a parent it is a dummy, which only holds addresses.
type VirtualLink struct {
	Name   string
	Parent string // the interface below it
	MAC    [6]byte
	IPv6   bool // the family of its addresses
	Up     bool
	Muted  bool // while up, it sends nothing, not even replies of the kernel
}

// NewVirtualLink returns the link of a virtual router, in the down state. Its name consists of the IP family, the VRID
// and the parent's name. If the result is too long, a hash replaces the parent's name.
func NewVirtualLink(parent string, vrid uint8, ipv6 bool) VirtualLink {
	l := VirtualLink{Parent: parent, MAC: [6]byte{0x00, 0x00, 0x5e, 0x00, 0x01, vrid}, IPv6: ipv6}
	family := 4
	if ipv6 {
		family = 6
		l.MAC[4] = 0x02 // 00:00:5e:00:02:VRID
	}
	start := fmt.Sprintf("vr%d.%d.", family, vrid)
	l.Name = start + parent
	if len(l.Name) > maxLinkName {
		sum := fnv.New64a()
		_, _ = sum.Write([]byte(parent))
		hashed := start + fmt.Sprintf("%016x", sum.Sum64())
		l.Name = hashed[:maxLinkName]
	}
	return l
}

// String returns "vr4.51.eth0 (00:00:5e:00:01:33 on eth0)".
func (l VirtualLink) String() string {
	if l.dummy() {
		return l.Name + " (dummy)"
	}
	return fmt.Sprintf("%s (%s on %s)", l.Name, net.HardwareAddr(l.MAC[:]), l.Parent)
}

func (l VirtualLink) dummy() bool { return l.Parent == "" }

// Director changes the virtual interfaces, routes and rules of a node.
type Director struct {
	virtualKernel
	routingKernel
}

// NewDirector returns a Director for this process's network namespace.
func NewDirector() Director { return Director{kernelLinks{}, hostRouting{}} }

// VirtualLinkResult lists the changes and failures of a call.
type VirtualLinkResult struct {
	Changed []string // "added vr4.51.eth0 (...)", in order
	Failed  []*ChangeError
}

// Err returns all failures as one error, nil if there are none.
func (r VirtualLinkResult) Err() error { return joinFailures(r.Failed) }

// record records the result of a change. A failure is described by op, and a success by past, such as "added".
func (r *VirtualLinkResult) record(op Op, past string, l VirtualLink, err error) {
	if err != nil {
		r.recordFailure(op, l, err)
		return
	}
	r.recordSuccess(past, l)
}

func (r *VirtualLinkResult) recordFailure(op Op, l VirtualLink, err error) {
	r.Failed = append(r.Failed, &ChangeError{
		Op:      op,
		What:    "virtual interface " + l.Name,
		Address: Address{Interface: l.Name},
		Err:     explain(err),
	})
}

func (r *VirtualLinkResult) recordSuccess(past string, l VirtualLink) {
	r.Changed = append(r.Changed, past+" "+l.String())
}

// virtualKernel is what a Director needs from the kernel for its links.
type virtualKernel interface {
	links(ctx context.Context) ([]Link, error)
	add(parent Link, l VirtualLink) error
	addDummy(name string) error
	remove(index int) error
	setUp(index int, up bool) error
	// await returns when the kernel accepts packets for the IPv6 addresses of links that came
	// up, or after a timeout.
	await(ctx context.Context, raised []int)
	// muted reports whether a link drops all outgoing packets, and mute switches that on or off.
	muted(index int) (bool, error)
	mute(index int, mute bool) error
	readSysctl(path string) (string, error)
	writeSysctl(path, value string) error
}

var (
	errNameTaken = errors.New("another program added an interface with that name" +
		phrase.Remedy("delete it with ip link delete, or use a different router_id"))
	errARPFilter = errors.New("net.ipv4.conf.all.arp_filter prevents ARP replies for its addresses" +
		phrase.Remedy("set it to 0, and arp_filter to 1 only for the interfaces that need it"))
	errOnMacvlan = errors.New("its parent is a macvlan, " +
		"which would not receive the adverts of a second master with the same MAC address" +
		phrase.Remedy("use the interface below, or vmac = false"))
)

// PrepareLinks adds the desired links, removes those of our links that are not desired, and sets links down that should
// be down. It sets no link up. It skips a link if the link should be down and its parent is missing. A link that is
// down does not answer for its addresses, so set the link down before you remove the addresses.
func (d Director) PrepareLinks(ctx context.Context, desired []VirtualLink) (VirtualLinkResult, error) {
	var result VirtualLinkResult
	links, err := d.links(ctx)
	if err != nil {
		return result, err
	}

	for _, l := range links {
		describesLink := func(want VirtualLink) bool { return want.matches(l, links) }
		surplus := l.Virtual && !slices.ContainsFunc(desired, describesLink)
		if surplus {
			err := d.remove(l.Index)
			result.record(Removing, "removed", virtualOf(l, links), err)
		}
	}

	// Set links down first, because another node already answers for their addresses.
	for _, want := range desired {
		l, exists := want.existing(links)
		if exists && l.Up && !want.Up {
			err := d.setUp(l.Index, false)
			result.record("lowering", "lowered", want, err)
		}
	}

	for _, want := range desired {
		_, hasParent := linkNamed(links, want.Parent)
		if hasParent || want.Up {
			d.prepareLink(want, links, &result)
		}
	}
	return result, nil
}

// prepareLink adds a desired link if it is missing, and corrects its settings.
func (d Director) prepareLink(want VirtualLink, links []Link, result *VirtualLinkResult) {
	l, found := linkNamed(links, want.Name)
	matches := found && want.matches(l, links)
	foreign := found && !l.Virtual
	if want.dummy() {
		if !matches && !foreign { // a dummy serves even if another program has added it
			err := d.addDummy(want.Name)
			result.record(Adding, "added", want, err)
		}
		return
	}

	switch {
	case matches:
		if l.Up && want.Up {
			d.setMuted(want, l, result)
		}
	case foreign:
		result.recordFailure(Adding, want, errNameTaken)
		return
	default:
		err := d.addToParent(want, links)
		result.record(Adding, "added", want, err)
	}
	if err := d.setParameters(want); err != nil {
		result.recordFailure("setting up", want, err)
	}
}

// setMuted mutes or unmutes a link that is up. If muting fails, it sets the link down.
func (d Director) setMuted(want VirtualLink, l Link, result *VirtualLinkResult) {
	changed, err := d.ensureMuted(l, want.Muted)
	switch {
	case err != nil && want.Muted:
		past := fmt.Sprintf("lowered, since it cannot be muted (%v),", err)
		lowerErr := d.setUp(l.Index, false)
		result.record("lowering", past, want, lowerErr)
	case err != nil:
		result.recordFailure("unmuting", want, err)
	case changed && want.Muted:
		result.recordSuccess("muted", want)
	case changed:
		result.recordSuccess("unmuted", want)
	}
}

// ensureMuted mutes or unmutes a link, and reports whether that was necessary.
func (d Director) ensureMuted(l Link, want bool) (changed bool, err error) {
	muted, err := d.muted(l.Index)
	if err != nil {
		return false, err
	}
	if muted == want {
		return false, nil
	}
	return true, d.mute(l.Index, want)
}

// addToParent adds a desired link on top of its parent, which must be one of links.
func (d Director) addToParent(want VirtualLink, links []Link) error {
	parent, found := linkNamed(links, want.Parent)
	switch {
	case !found:
		return fmt.Errorf("%s: %w", want.Parent, ErrNoInterface)
	case parent.Type == "macvlan" || parent.Type == "macvtap":
		return errOnMacvlan
	}
	return d.add(parent, want)
}

// RaiseLinks sets the desired links up. When it returns, this host accepts packets for
// their addresses.
func (d Director) RaiseLinks(ctx context.Context, desired []VirtualLink) (VirtualLinkResult, error) {
	var result VirtualLinkResult
	links, err := d.links(ctx)
	if err != nil {
		return result, err
	}
	var raised []int // the indexes of the raised IPv6 links whose parent is running
	for _, want := range desired {
		if !want.Up || want.Muted { // raising a link only to mute it has no use
			continue
		}
		l, exists := want.existing(links)
		if !exists || l.Up {
			continue
		}
		_, err := d.ensureMuted(l, false)
		if err == nil {
			err = d.setUp(l.Index, true)
		}
		result.record("raising", "raised", want, err)
		if err != nil || !want.IPv6 {
			continue
		}
		if parent, _ := linkNamed(links, want.Parent); parent.Running() {
			raised = append(raised, l.Index)
		}
	}
	if len(raised) > 0 {
		d.await(ctx, raised)
	}
	return result, nil
}

// matches reports whether an existing link is the desired link l, regardless of whether it is up.
func (l VirtualLink) matches(actual Link, links []Link) bool {
	if !actual.Virtual || actual.Name != l.Name {
		return false
	}
	if l.dummy() {
		return actual.Type == "dummy"
	}
	parent, found := linkNamed(links, l.Parent)
	sameParent := found && actual.Parent == parent.Index
	return sameParent && slices.Equal(actual.MAC, l.MAC[:])
}

// existing returns the link that has the name of the desired link l, and whether it matches l.
func (l VirtualLink) existing(links []Link) (Link, bool) {
	actual, found := linkNamed(links, l.Name)
	return actual, found && l.matches(actual, links)
}

func linkNamed(links []Link, name string) (Link, bool) {
	return slicesx.Find(links, func(l Link) bool { return l.Name == name })
}

// virtualOf describes one of our links that is not desired.
func virtualOf(l Link, links []Link) VirtualLink {
	if l.Type == "dummy" {
		return VirtualLink{Name: l.Name}
	}
	parent := namesOf(links)[l.Parent]
	if parent == "" {
		parent = fmt.Sprintf("interface %d", l.Parent)
	}
	out := VirtualLink{Name: l.Name, Parent: parent}
	copy(out.MAC[:], l.MAC)
	return out
}

// setParameters sets the sysctls that make a link answer only for its own addresses, with its own MAC address. The
// sysctls disappear with the link.
func (d Director) setParameters(want VirtualLink) error {
	sysctls, err := d.parameters(want)
	if err != nil {
		return err
	}
	for _, s := range sysctls {
		current, err := d.readSysctl(s.Path)
		if errors.Is(err, fs.ErrNotExist) {
			continue // this kernel lacks IPv6 or the sysctl
		}
		if err == nil && !sameValue(current, s.Value) {
			err = d.writeSysctl(s.Path, s.Value)
		}
		if err != nil {
			return err
		}
	}
	// This value overrides arp_filter of the link.
	filter, err := d.readSysctl("net/ipv4/conf/all/arp_filter")
	filtered := err == nil && !sameValue(filter, "0")
	if filtered && !want.IPv6 {
		return errARPFilter
	}
	return nil
}

// parameters returns the sysctls that setParameters sets. The link forwards packets if its parent does.
func (d Director) parameters(want VirtualLink) ([]Sysctl, error) {
	conf4 := "net/ipv4/conf/" + want.Name + "/"
	conf6 := "net/ipv6/conf/" + want.Name + "/"
	conf := "net/ipv4/conf/"
	if want.IPv6 {
		conf = "net/ipv6/conf/"
	}
	forwarding, err := d.readSysctl(conf + want.Parent + "/forwarding")
	if err != nil {
		return nil, err
	}
	if !want.IPv6 {
		return []Sysctl{
			{conf6 + "disable_ipv6", "1"},
			// Packets of clients arrive here, but replies leave through the parent.
			{conf4 + "rp_filter", "2"},
			{conf4 + "arp_filter", "0"},
			// Do not answer with this MAC address for addresses of the parent.
			{conf4 + "arp_ignore", "1"},
			{conf4 + "arp_announce", "2"},
			// Package arp announces the addresses.
			{conf4 + "arp_notify", "0"},
			{conf4 + "send_redirects", "0"},
			{conf4 + "forwarding", forwarding},
		}, nil
	}
	return []Sysctl{
		{conf4 + "arp_ignore", "8"}, // never answer ARP
		{conf6 + "accept_ra", "0"},
		{conf6 + "autoconf", "0"},
		{conf6 + "router_solicitations", "0"},
		{conf6 + "accept_dad", "0"},
		{conf6 + "dad_transmits", "0"},
		{conf6 + "ndisc_notify", "0"},
		{conf6 + "forwarding", forwarding},
		{conf6 + "disable_ipv6", "0"},
	}, nil
}

// VirtualParentSysctls returns the sysctls for the parent of an IPv4 virtual link. They keep the parent from sending
// ARP packets for the VIPs. Such packets would announce the parent's MAC address.
func VirtualParentSysctls(parent string) []Sysctl {
	return []Sysctl{
		{"net/ipv4/conf/" + parent + "/arp_ignore", "1"},
		{"net/ipv4/conf/" + parent + "/arp_announce", "2"},
	}
}
