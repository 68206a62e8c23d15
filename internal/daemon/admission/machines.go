package admission

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// mayBeNode reports whether the config allows a node with this name. One that names no nodes allows any.
func mayBeNode(c *config.Config, name string) bool {
	return name != "" && (len(c.Nodes()) == 0 || slices.Contains(c.Nodes(), name))
}

// classify sorts the operator's words into the names of nodes and the addresses of real servers. A real server doesn't
// have to be in a pool yet, because it should be ready before it gets clients.
func classify(
	c *config.Config, readEdited func() (*config.Config, error), machines []string,
) (nodes, servers []string, err error) {
	if len(machines) == 0 {
		return nil, nil, api.Invalid("machines: name at least one node or real server")
	}
	edited, editedErr := readEdited()
	for _, word := range machines {
		addresses := addressesOf(cmp.Or(edited, c), word)
		switch {
		case word == c.Node:
			return nil, nil, api.Invalid("%s is this node: name the machine that's going to join", word)
		case slices.Contains(c.Nodes(), word), len(addresses) == 0 && mayBeNode(c, word):
			nodes = slicesx.Include(nodes, word)
		case len(addresses) == 0:
			return nil, nil, api.Invalid("the config has no node or real server called %q%s", word, phrase.Remedy(
				"add a new node to priority, and run haldir reload --pair and haldir confirm; "+
					"for a real server, give its address"))
		case editedErr != nil:
			return nil, nil, editedErr
		case len(edited.Services) == 0:
			return nil, nil, api.Invalid("%s would be a real server, but the config has no service: "+
				"for a node, give its host name", word)
		default:
			servers = slicesx.Include(servers, addresses...)
		}
	}
	return nodes, servers, nil
}

// addressesOf returns a word if it's an address, or else the addresses of the real servers with that name.
func addressesOf(c *config.Config, word string) (all []string) {
	if addr, err := netip.ParseAddr(word); err == nil {
		return []string{addr.String()}
	}
	for _, s := range c.Services {
		for _, r := range s.RemoteServers() {
			if r.IsCalled(word) {
				all = slicesx.Include(all, r.Address.String())
			}
		}
	}
	return all
}

// contactAddress returns where the invited machines can reach this node. That's never a VIP, which may move, and which
// a real server may have itself. The best address is on an interface with VIPs, because the firewall is open there, and
// in the real servers' network or else in a VIP's.
func contactAddress(c *config.Config, own []load.HostAddress, i api.Invitation) string {
	vips := c.VIPs()
	server, _ := netip.ParseAddr(i.Machines[0]) // no network contains a node's name
	rank := func(a load.HostAddress) (rank int) {
		for _, fits := range []bool{
			c.Uses(a.Interface.Name), a.Prefix.Contains(server), len(vips) > 0 && a.Prefix.Contains(vips[0]),
		} {
			rank *= 2
			if fits {
				rank++
			}
		}
		return rank
	}
	own = slicesx.Filter(own, func(a load.HostAddress) bool {
		return a.Prefix.Addr().IsGlobalUnicast() && !slices.Contains(vips, a.Prefix.Addr())
	})
	if len(own) == 0 {
		return c.Node
	}
	best := slices.MaxFunc(own, func(a, b load.HostAddress) int { return rank(a) - rank(b) })
	return best.Prefix.Addr().String()
}
