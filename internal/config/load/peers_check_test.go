package load

import (
	"fmt"
	"strings"
	"testing"
)

// The test host has 192.0.2.1 and 2001:db8::1 on eth0, and 10.1.0.2 on eth10.
func TestPeersWithoutThisNodeAreAFault(t *testing.T) {
	tests := []struct{ name, priority, peers, want string }{
		{
			name:     "the same list everywhere",
			priority: "{ lvs1 = 150, lvs2 = 100 }",
			peers:    `"192.0.2.2", "192.0.2.1"`,
			want:     "",
		},
		{
			name:     "the other alone",
			priority: "{ lvs1 = 150, lvs2 = 100 }",
			peers:    `"192.0.2.2"`,
			want:     "",
		},
		{
			name:     "nobody knows how many there are",
			priority: "100",
			peers:    `"192.0.2.2", "192.0.2.3"`,
			want:     "",
		},
		{
			name:     "another node's affair",
			priority: "{ lvs3 = 150, lvs2 = 100 }",
			peers:    `"192.0.2.2", "192.0.2.3"`,
			want:     "",
		},
		{
			name:     "one for each node",
			priority: "{ lvs1 = 150, lvs2 = 100 }",
			peers:    `"192.0.2.3", "192.0.2.2"`,
			want: `:6:10: vrrp "edge" peers[0] = "192.0.2.3": there is a peer for each node, but none of them is this node: ` +
				`the other nodes drop its adverts, so there are several masters (allowed: this node's address on eth0: 192.0.2.1)`,
		},
		{
			name:     "on another interface",
			priority: "100",
			peers:    `"10.1.0.1", "10.1.0.2"`,
			want: `:6:22: vrrp "edge" peers[1] = "10.1.0.2": this node has this address on eth10, but sends adverts on eth0: ` +
				`the other nodes drop its adverts, so there are several masters (allowed: this node's address on eth0: 192.0.2.1)`,
		},
	}
	for _, test := range tests {
		opt := testHost()
		opt.RequireDirector = false
		const block = `[[vrrp]]
name = "edge"
interface = "eth0"
router_id = 51
priority = %s
peers = [%s]
addresses = ["192.0.2.100/24"]
`
		path := writeTempFile(t, "a.toml", fmt.Sprintf(block, test.priority, test.peers))
		c := load(t, path, opt)
		got := ""
		for _, fault := range c.Faults {
			got += strings.TrimPrefix(fault.Error(), path)
		}
		if got != test.want {
			t.Errorf("%s: warnings\n%s\nwant\n%s", test.name, got, test.want)
		}
	}
}

// A host may be a director of only one of the virtual routers.
func TestPriorityInOneBlockIsEnough(t *testing.T) {
	opt := testHost()
	opt.RequireDirector = false
	const text = `[[vrrp]]
name = "a"
interface = "eth0"
router_id = 100
addresses = ["192.0.2.100/24"]
priority = { lvs2 = 150, lvs3 = 100 }
[[vrrp]]
name = "b"
interface = "eth0"
router_id = 101
addresses = ["192.0.2.101/24"]
`
	warnings := loadText(t, text, opt).Warnings
	if len(warnings) > 0 {
		t.Error(warnings)
	}
}

// These files work on the nodes that they name, so haldir check accepts them, also on a third host of the network.
func TestDoubtfulNamesOfNodesAreWarnings(t *testing.T) {
	tests := []struct{ name, node, priority, want string }{
		{
			name:     "a third host",
			node:     "build",
			priority: "{ lvs1 = 150, lvs2 = 100 }",
			want:     "this host is build, which isn't listed in priority, so it can't be a node",
		},
		{
			name:     "hosts that are named like roles",
			node:     "build",
			priority: "{ primary = 150, standby = 100 }",
			want:     "expected a node name, not a role",
		},
		{
			name:     "nodes that are named by addresses",
			node:     "192.0.2.1",
			priority: `{ "192.0.2.1" = 150, "192.0.2.2" = 100 }`,
			want:     "expected a node name, not an address",
		},
	}
	for _, test := range tests {
		opt := testHost()
		opt.RequireDirector = false
		opt.Node = test.node
		text := minimal + "priority = " + test.priority + "\n"
		c := loadText(t, text, opt)
		if len(c.Faults) > 0 || !strings.Contains(c.Warnings.Error(), test.want) {
			t.Errorf("%s: faults %v, warnings %v, want only a warning with %q", test.name, c.Faults, c.Warnings, test.want)
		}
	}
}
