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

// survey finds out which hosts already answer for the VIPs of one interface and IP family, using ARP or neighbor
// discovery.
type survey struct {
	ifname string
	vips   []netip.Addr
	// nodes are this host's own addresses and those in the peers setting, without any VIPs. A host that answers for one
	// of them is either a node or answers for every address, as some cloud networks do.
	nodes []netip.Addr

	// owners maps each address that got an answer to the MAC address that gave it. ask sets both fields.
	owners map[netip.Addr]net.HardwareAddr
	err    error
}

// planSurveys groups the VIPs that this host doesn't hold into surveys, without sending anything. It skips blocks whose
// advert interval is listenFor or longer, because their master might go unheard and be mistaken for an unrelated host.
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

// nodeAddresses returns the addresses that the nodes are known to have on an interface, in the same IP family as vip.
// It leaves out the VIPs.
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
	// askAtOnce is how many addresses are probed at a time, so that the answers fit into a socket's buffer.
	askAtOnce = 100
)

// ask probes the survey's addresses, and stores the result in s.owners and s.err. The probes don't change where other
// hosts send their packets.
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

// stranger returns the MAC address that answered for vip. found is false if nobody answered, or if the same MAC address
// also answered for one of s.nodes.
func (s *survey) stranger(vip netip.Addr) (mac string, found bool) {
	owner, answered := s.owners[vip]
	isNode := slices.ContainsFunc(s.nodes, func(a netip.Addr) bool { return slices.Equal(s.owners[a], owner) })
	return owner.String(), answered && !isNode
}

// usedAddresses returns a warning for each host that answers for a block's VIPs although no adverts were heard from
// that block's master. It also warns about surveys that failed.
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

// strangers returns the block's VIPs that are in use by hosts not known to be nodes, keyed by MAC address.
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

// isFromMaster reports whether an advert shows that the block v has a master. One shared VIP is enough, since the
// master may hold more VIPs than it advertises. A block without advertised VIPs is matched by interface and router ID.
func isFromMaster(v config.VRRP, a facts.Advert) bool {
	if len(v.Addresses) == 0 {
		return a.Interface == v.Interface && a.VRID == v.RouterID
	}
	return slices.ContainsFunc(v.Addresses, func(p netip.Prefix) bool { return slices.Contains(a.Addresses, p.Addr()) })
}

// advertRemedy returns what to change if a block's adverts don't arrive.
func advertRemedy(v config.VRRP) string {
	if len(v.Peers) > 0 {
		return "check the addresses in peers and allow IP protocol 112"
	}
	return "the network may drop multicast, so list the nodes' IP addresses in peers"
}
