package load

import (
	"cmp"
	"net/netip"
	"slices"
)

// vipIndex holds what the rules need to know about the VIPs for each service or real server. A config can have
// thousands of both, so those rules can't afford to search the blocks.
type vipIndex struct {
	// holders maps each VIP to the [[vrrp]] block that has it, and anycastHolders does the same for [[anycast]].
	holders        map[netip.Addr]*vrrpBlock
	anycastHolders map[netip.Addr]*anycastBlock
	// vrrpByName holds the [[vrrp]] blocks by name. A name only has several if the config has that mistake.
	vrrpByName map[string][]*vrrpBlock
	// gateways holds the networks whose hosts can use one of a block's VIPs as their gateway.
	gateways blocksByNetwork
	// neighbors holds the networks that a block's VIPs and routes let the master reach without a gateway.
	neighbors blocksByNetwork
}

// indexVIPs fills in the vipIndex, and records in each [[vrrp]] block where its VIPs are. It needs doc.networks.
func (doc *document) indexVIPs() {
	doc.holders = map[netip.Addr]*vrrpBlock{}
	doc.vrrpByName = map[string][]*vrrpBlock{}
	for i, b := range doc.vrrp {
		doc.vrrpByName[b.Name] = append(doc.vrrpByName[b.Name], b)
		b.position = i
		b.interfaces = b.VRRP.Interfaces()
		b.vipInterface = map[netip.Addr]string{}
		for _, placed := range b.Placed() {
			vip := placed.Prefix.Addr()
			doc.holders[vip] = b
			b.vipInterface[vip] = cmp.Or(b.vipInterface[vip], placed.Interface) // as in VRRP.InterfaceOf
			doc.indexNetworks(b, placed.Prefix)
		}
		for _, r := range b.Routes {
			if !r.Gateway.IsValid() {
				doc.neighbors.add(r.Destination, b)
			}
		}
	}

	doc.anycastHolders = map[netip.Addr]*anycastBlock{}
	for _, b := range doc.anycast {
		for _, vip := range b.Addresses {
			doc.anycastHolders[vip] = cmp.Or(doc.anycastHolders[vip], b)
		}
	}
}

// indexNetworks records the networks that one of a block's VIPs is in.
func (doc *document) indexNetworks(b *vrrpBlock, vip netip.Prefix) {
	doc.neighbors.add(vip, b)
	doc.gateways.add(vip, b)
	for _, own := range containing(doc.networks, vip.Addr()) {
		doc.gateways.add(own.Prefix, b)
	}
	if vip.Addr().IsLinkLocalUnicast() { // any host of its family can use it
		doc.gateways.add(netip.PrefixFrom(vip.Addr(), 0), b)
	}
}

// blocksByNetwork finds the [[vrrp]] blocks that have a network containing an address. It takes one lookup per prefix
// length, however many networks there are.
type blocksByNetwork struct {
	lengths []int                         // the prefix lengths that occur
	blocks  map[netip.Prefix][]*vrrpBlock // in the order of the files
}

// add records one of a block's networks. Call it for the blocks in the order of the files.
func (x *blocksByNetwork) add(network netip.Prefix, b *vrrpBlock) {
	if x.blocks == nil {
		x.blocks = map[netip.Prefix][]*vrrpBlock{}
	}
	if !slices.Contains(x.lengths, network.Bits()) {
		x.lengths = append(x.lengths, network.Bits())
	}
	network = network.Masked()
	blocks := x.blocks[network]
	if len(blocks) == 0 || blocks[len(blocks)-1] != b {
		x.blocks[network] = append(blocks, b)
	}
}

// at returns the blocks that have the network of this prefix length around an address.
func (x *blocksByNetwork) at(a netip.Addr, length int) []*vrrpBlock {
	network := netip.PrefixFrom(a, length)
	if !network.IsValid() { // the length belongs to the other family, or there's no address
		return nil
	}
	return x.blocks[network.Masked()]
}

// has reports whether one of a block's networks contains an address.
func (x *blocksByNetwork) has(b *vrrpBlock, a netip.Addr) bool {
	return slices.ContainsFunc(x.lengths, func(length int) bool {
		_, found := slices.BinarySearchFunc(x.at(a, length), b, byPosition)
		return found
	})
}

// first returns the first block in the files that has a network containing an address, or nil.
func (x *blocksByNetwork) first(a netip.Addr) (first *vrrpBlock) {
	for _, length := range x.lengths {
		blocks := x.at(a, length)
		if len(blocks) > 0 && (first == nil || blocks[0].position < first.position) {
			first = blocks[0]
		}
	}
	return first
}

func byPosition(a, b *vrrpBlock) int { return cmp.Compare(a.position, b.position) }
