package preflight

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// survey asks for the owners of the virtual addresses of one interface and IP family.
type survey struct {
	ifname string
	vips   []netip.Addr
	// nodes are the permanent addresses of this host and of its peers. A host that answers for one of them is a node, or
	// answers for every address, as the network of some clouds does.
	nodes []netip.Addr

	owners map[netip.Addr]net.HardwareAddr
	err    error
}

// planSurveys returns the surveys for the virtual addresses that this host does not hold. It omits the blocks
// whose master may be silent for longer than listenFor.
func planSurveys(cfg *config.Config, host *facts.Host) (all []*survey) {
	for _, v := range cfg.VRRP {
		if !v.RunsHere() || v.Interval >= listenFor {
			continue
		}
		for _, placed := range v.Placed() {
			vip, ifname := placed.Prefix.Addr(), placed.Interface
			if slices.ContainsFunc(host.Has(vip), func(a facts.Address) bool { return a.Interface != "lo" }) {
				continue
			}
			s, planned := slicesx.Find(all, func(s *survey) bool {
				return s.ifname == ifname && s.vips[0].Is4() == vip.Is4()
			})
			if !planned {
				s = &survey{ifname: ifname, nodes: nodeAddresses(cfg, host, ifname, vip)}
				all = append(all, s)
			}
			s.vips = append(s.vips, vip)
		}
	}
	return all
}

// nodeAddresses returns the known addresses of the nodes on an interface, in the IP family of a virtual address.
func nodeAddresses(cfg *config.Config, host *facts.Host, ifname string, vip netip.Addr) (all []netip.Addr) {
	for _, a := range host.Addresses {
		if a.Interface == ifname {
			all = append(all, a.Prefix.Addr())
		}
	}
	for _, v := range cfg.VRRP {
		if v.Interface == ifname {
			all = slicesx.Include(all, v.Peers...)
		}
	}
	vips := cfg.VIPs()
	return slicesx.Filter(all, func(a netip.Addr) bool { return a.Is4() == vip.Is4() && !slices.Contains(vips, a) })
}

const (
	// askFor is how long a survey waits for answers. It leaves time to open and close sockets within listenFor.
	askFor = 2 * time.Second
	// askAtOnce is a number of answers that fits into the buffer of a socket.
	askAtOnce = 100
)

// ask sets the owners. Its probes do not change where other hosts send their packets.
func (s *survey) ask(ctx context.Context) {
	s.owners = make(map[netip.Addr]net.HardwareAddr)
	batches := slices.Collect(slices.Chunk(slices.Concat(s.nodes, s.vips), askAtOnce))
	wait := askFor / time.Duration(len(batches))
	for _, batch := range batches {
		owners, err := arp.ReachAll(ctx, s.ifname, batch, wait)
		maps.Copy(s.owners, owners)
		if err != nil {
			s.err = err
			return
		}
	}
}

// stranger returns the MAC address of a host that has a virtual address, unless it is known to be a node.
func (s *survey) stranger(vip netip.Addr) (mac string, found bool) {
	owner, answered := s.owners[vip]
	isNode := slices.ContainsFunc(s.nodes, func(a netip.Addr) bool { return slices.Equal(s.owners[a], owner) })
	return owner.String(), answered && !isNode
}

// usedAddresses returns a warning for each host that has addresses of a block whose master was not heard.
func usedAddresses(cfg *config.Config, surveys []*survey, heard []facts.Advert) (found config.Diagnostics) {
	for _, s := range surveys {
		if s.err != nil && !errors.Is(s.err, arp.ErrNoARP) {
			text := "cannot tell whether a VIP is already in use: " + s.err.Error()
			found = append(found, config.Diagnostic{File: cfg.Files[0], Message: text})
		}
	}
	for _, v := range cfg.VRRP {
		if slices.ContainsFunc(heard, func(a facts.Advert) bool { return isFromMaster(v, a) }) {
			continue
		}
		used := strangers(v, surveys)
		for _, mac := range slices.Sorted(maps.Keys(used)) {
			const maxNamed = 3
			text := fmt.Sprintf("address in use: %s answers for %s, but no VRRP master was heard; "+
				"haldir would take the VIP away from that host%s", mac, phrase.List(used[mac], maxNamed),
				phrase.Remedyf("if that is the other node, %s; otherwise choose an unused VIP", advertRemedy(v)))
			found = append(found, cfg.AboutVRRP(v.Name, text, ""))
		}
	}
	return found
}

// strangers returns the addresses of a block that other hosts have, by their MAC address.
func strangers(v config.VRRP, surveys []*survey) map[string][]string {
	used := make(map[string][]string)
	for _, placed := range v.Placed() {
		vip := placed.Prefix.Addr()
		for _, s := range surveys {
			if mac, found := s.stranger(vip); found && s.ifname == placed.Interface {
				used[mac] = append(used[mac], vip.String())
			}
		}
	}
	return used
}

// isFromMaster reports whether an advert shows that a block has a master, which may have more addresses than it lists.
func isFromMaster(v config.VRRP, a facts.Advert) bool {
	if len(v.Addresses) == 0 {
		return a.Interface == v.Interface && a.VRID == v.RouterID
	}
	return slices.ContainsFunc(v.Addresses, func(p netip.Prefix) bool { return slices.Contains(a.Addresses, p.Addr()) })
}

// advertRemedy returns what to change if the adverts of a block do not arrive.
func advertRemedy(v config.VRRP) string {
	if len(v.Peers) > 0 {
		return "check the addresses in peers and allow IP protocol 112"
	}
	return "the network may drop multicast, so list the nodes' IP addresses in peers"
}
