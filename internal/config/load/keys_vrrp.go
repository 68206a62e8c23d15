package load

import (
	"cmp"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/syntax"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var vrrpKeys = newSection("[[vrrp]]",
	key{
		name:   "name",
		kind:   name(),
		traits: mandatory,
		sample: `"edge"`,
		ptr:    ptrOf(func(v *config.VRRP) *string { return &v.Name }),
		help:   "Identifies the virtual router in the status, in logs and on the command line.",
	},
	key{
		name:   "interface",
		kind:   custom(interfaceLegal),
		traits: mandatory,
		sample: `"eth0"`,
		value:  valueOf(func(v *config.VRRP) any { return cmp.Or(v.InterfaceTemplate, v.Interface) }),
		help: "The interface that carries the VRRP adverts and the VIPs. If it doesn't exist yet, the virtual " +
			"router waits for it to appear. You can use a template if the name differs between nodes.",
	},
	key{
		name:   "router_id",
		kind:   integer{1, 255},
		traits: mandatory,
		sample: "100",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.RouterID }),
		help: "The virtual router ID (VRID), which tells the nodes which adverts belong to this virtual router. It " +
			"must be the same on all nodes, and no other virtual router on the network may use it.",
	},
	key{
		name:   "version",
		kind:   integer{2, 3},
		preset: "3",
		sample: "2",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.Version }),
		help: "The VRRP version, which must be the same on all nodes. Stay with 3 (RFC 9568) unless the other node " +
			"doesn't support it. Version 2 (RFC 3768) only works with IPv4.",
	},
	key{
		name:   "checksum",
		kind:   oneOf{"rfc5798", "rfc9568"},
		preset: `"rfc5798"`,
		sample: `"rfc9568"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(v *config.VRRP) *string { return &v.Checksum }),
		help: `Selects how haldir computes the checksum of the VRRPv3 adverts it sends over IPv4. "rfc5798" ` +
			"includes the source and destination addresses, which is what most other implementations expect. Use " +
			`"rfc9568" for one that leaves them out. Haldir accepts both forms on incoming adverts. You can't set ` +
			"this with version = 2.",
	},
	key{
		name:   "authentication",
		kind:   password{},
		traits: omitEmpty | sensitive,
		sample: `"k3eps0ut"`,
		ptr:    ptrOf(func(v *config.VRRP) *config.Secret { return &v.Authentication }),
		with:   "version = 2",
		form:   "a string of 1 to 8 bytes, without NUL characters",
		help: "The plain-text password for VRRPv2, which must be the same on all nodes. It guards against " +
			"configuration mistakes, but it won't stop an attacker, because anyone on the link can read it. To " +
			"keep attackers out, replace it with `hmac`. You can't set both.",
	},
	key{
		name:   "hmac",
		kind:   oneOf{"receive", "permissive", "enforce"},
		traits: omitEmpty | addedLater,
		sample: `"enforce"`,
		ptr:    ptrOf(func(v *config.VRRP) *string { return &v.HMAC }),
		help: "Signs adverts with the pair key, so that a host without the key can't become master (see " +
			"docs/security.md). Turn it on in three steps, and finish each step on all nodes before you start the " +
			"next:\n\n" +
			"1. \"receive\" checks signatures, but accepts every advert and doesn't sign its own.\n" +
			"2. \"permissive\" also signs its own adverts.\n" +
			`3. "enforce" also drops adverts that lack a valid signature.`,
	},
	key{
		name:   "priority",
		kind:   custom("1 to 255, or { lvs1 = 150, lvs2 = 100 }"),
		sample: "{ lvs1 = 150, lvs2 = 100 }",
		value: valueOf(func(v *config.VRRP) any {
			if v.Priorities.All != 0 {
				return int(v.Priorities.All)
			}
			table := map[string]any{}
			for name, p := range v.Priorities.ByNode {
				table[name] = int(p)
			}
			return table
		}),
		form: "a table that maps node names to integers from 1 to 255, or one integer for all nodes",
		help: "Decides which node becomes master. The highest priority wins the election, and the higher IP " +
			"address breaks a tie. List every node that should take part, because a node that isn't in the table " +
			"doesn't run this virtual router. 255 is reserved for the node that owns the addresses. Default: 100 for " +
			"all nodes.",
	},
	key{
		name:   "interval",
		kind:   advertInterval{},
		preset: `"1s"`,
		sample: `"100ms"`,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.Interval }),
		help: "How often the master sends an advert, which determines how quickly a backup notices a crash. Use the " +
			"same value on all nodes. A backup takes over after three to four intervals, which is 3.6 s with the " +
			`defaults and 0.36 s with "100ms". The catch with a short interval is that a master that merely freezes ` +
			"for that long also triggers a takeover (see docs/vrrp.md).\n\n" +
			"With `proxy`, the default changes to \"100ms\". With version = 2, the interval must be 1 to 255 whole " +
			"seconds.",
	},
	key{
		name:   "preempt",
		kind:   boolean{},
		preset: "true",
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.Preempt }),
		// The digest ignores LeaderStays, because the last release does too, and confirmed.json stores it.
		value: valueOf(func(v *config.VRRP) any { return v.Preempt || v.LeaderStays }),
		parts: valueOf(func(v *config.VRRP) any { return v.Preempt }),
		help: "Lets a node with a higher priority take the VIPs from a working master. Set it to false if you'd " +
			"rather leave them where they are when that node comes back. After a pause that `max_pause` covers, the " +
			"master gets them back either way. With `proxy`, or if a tracker has leader = true, the default " +
			"changes to false.",
	},
	key{
		name:   "preempt_delay",
		kind:   span{high: time.Hour},
		preset: `"0s"`,
		sample: `"30s"`,
		traits: omitEmpty | omitPreset,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.PreemptDelay }),
		help: "How long a node with a higher priority waits before it takes the VIPs from a working master. Set it " +
			"to give a recovered node time to settle.\n\n" +
			"A master that lost the VIPs only because it froze usually takes them back without waiting (see " +
			"docs/reference/moves.md).",
	},
	key{
		name:   "addresses",
		kind:   custom(vipLegal),
		traits: mandatory,
		sample: `["192.0.2.100/24", "2001:db8::100/64"]`,
		value: valueOf(func(v *config.VRRP) any {
			all := []string{}
			sorted := slices.SortedFunc(slices.Values(v.Addresses), netip.Prefix.Compare)
			for _, prefix := range sorted {
				all = append(all, v.Advertised(prefix).Text())
			}
			return all
		}),
		form: "a list of up to 255 IPv4 and IPv6 addresses, each with its network's prefix length",
		help: "The VIPs that the master holds. If hosts use this virtual router as their IPv6 default gateway, " +
			`include a link-local address such as "fe80::100/64". The list can be empty if the only address that ` +
			"moves is a cloud address in [vrrp.move].\n\n" +
			"An address can be followed by options of `ip address`, as in \"192.0.2.102/24 dev eth1 label eth1:0\". " +
			"Haldir supports `dev`, `label`, `scope` (global, site, link or host) and `broadcast`. If you put a VIP " +
			"on another interface with `dev`, add a tracker for that interface, because the election still runs on " +
			"`interface`. You can't use `dev` with `vmac`.",
	},
	key{
		name:   "also",
		kind:   custom(alsoLegal),
		traits: omitEmpty,
		sample: `["192.0.2.101/24 dev eth1 label eth1:web"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Also) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Also, config.ExtraAddress.Text) }),
		form:   "a list of addresses, with the same options as in `addresses`",
		help: "Extra VIPs that move with the virtual router but aren't listed in its adverts. You can have any " +
			"number of them, on any interface, and services can listen on them.",
	},
	key{
		name:   "routes",
		kind:   custom(routeLegal),
		traits: omitEmpty,
		sample: `["default via 192.0.2.1 dev eth0 src 192.0.2.100 table 100"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Routes) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Routes, config.Route.Text) }),
		form:   "a list of routes in `ip route` syntax",
		help: "Routes to install on whichever node is master. Write the destination or `default`, optionally " +
			"preceded by `blackhole`, `unreachable` or `prohibit`. The supported options are `via`, `dev`, `src`, " +
			"`metric`, `table` and `onlink`. Haldir leaves other routes alone.",
	},
	key{
		name:   "rules",
		kind:   custom(ruleLegal),
		traits: omitEmpty,
		sample: `["from 192.0.2.100 lookup 100 priority 1000"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Rules) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Rules, config.Rule.Text) }),
		form:   "a list of rules in `ip rule` syntax",
		help: "Policy routing rules to install on whichever node is master. Every rule needs `from` or `to`, " +
			"`lookup`, and a `priority` from 1 to 32765. You can also use `iif` and `fwmark`. Haldir leaves other " +
			"rules alone.",
	},
	key{
		name:   "peers",
		kind:   custom(peerLegal),
		traits: omitEmpty,
		sample: `["192.0.2.1", "192.0.2.2"]`,
		value:  valueOf(func(v *config.VRRP) any { return sortedText(v.Peers, netip.Addr.Compare) }),
		form:   "a list of IP addresses without a prefix length",
		help: "Switches to unicast VRRP, for networks that don't carry multicast. Haldir then sends adverts only " +
			"to these addresses and ignores adverts from any other.\n\n" +
			"List every node's own address on `interface`. Each node skips its own entry, so the same list works " +
			"everywhere. You need at least one peer for each address family in `addresses`, and you can't mix " +
			"link-local IPv6 peers with other IPv6 peers. Default: none, so adverts are multicast.",
	},
	key{
		name:   "min_ttl",
		kind:   integer{1, 255},
		traits: omitEmpty,
		sample: "255",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.MinTTL }),
		with:   `peers = ["192.0.2.1", "192.0.2.2"]`,
		help: "Ignores adverts and messages from a peer if their TTL or hop limit is below this value. Peers send " +
			"with 255 and every router on the path subtracts one, so 255 only accepts peers on the local network. " +
			"Requires `peers`.",
	},
	key{
		name:   "vmac",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.VMAC }),
		help: "Gives the VIPs the VRRP virtual MAC address, which is 00:00:5e:00:01:VRID for IPv4 and " +
			"00:00:5e:00:02:VRID for IPv6. The MAC address moves with the VIPs, so other hosts never have to learn a " +
			"new one, but your switches must allow it to move (see docs/vrrp.md). Use the same value on all nodes. " +
			"You can't combine it with `peers`.",
	},
	key{
		name:   "without_carrier",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.WithoutCarrier }),
		help: "Keeps the virtual router running when `interface` loses its carrier. Turn it on if the adverts use " +
			"a direct cable between the nodes and the VIPs are on other interfaces. Otherwise, powering off one node " +
			"takes the link down on the survivor, which would then give up the VIPs. The catch is that both nodes " +
			"become master if the cable breaks, so track the other interfaces as well.",
	},
	key{
		name:   "obey_firewall",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.ObeyFirewall }),
		help: "Makes this node ignore every advert that its own firewall drops. Turn it on if the firewall separates " +
			"the nodes on purpose. By default, haldir acts on a dropped advert if another node could have sent it, " +
			"because a node that can't hear the master would become a second master. This setting also stops a master " +
			"from sending its adverts past its firewall while the rules are being reloaded.",
	},
	key{
		name:  "garp",
		kind:  group{garpKeys},
		ptr:   ptrOf(func(v *config.VRRP) *config.GARP { return &v.GARP }),
		value: valueOf(func(v *config.VRRP) any { return garpKeys.canonical(&v.GARP) }),
	},
	key{
		name:   "proxy",
		kind:   custom("[vrrp.proxy]"),
		traits: omitEmpty | addedLater,
		value:  valueOf(func(v *config.VRRP) any { return canonicalProxy(v.Proxy) }),
	},
	key{
		name:   "track",
		kind:   custom("[[vrrp.track]]"),
		traits: omitEmpty | sensitive,
		value: valueOf(func(v *config.VRRP) any {
			if v.Proxy != nil {
				return canonicalTrack(v.Proxy.Listed)
			}
			return canonicalTrack(v.Track)
		}),
		parts:  valueOf(func(v *config.VRRP) any { return v.Track }),
		sample: "[{ check = { port = 80 } }]",
		form:   "a list of trackers",
		help: "The conditions a node must meet to be master, such as having a proxy that responds. The Trackers " +
			"section describes what you can put in each entry.",
	},
	key{
		name:   "keep_if_all_down",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.KeepIfAllDown }),
		with:   "track = [{ check = { port = 80 } }]",
		help: "Leaves the VIPs on the last master when unweighted trackers are down on every node. Without it, no " +
			"node holds the VIPs until one recovers. Use the same value on all nodes. With `proxy`, the default " +
			"changes to true.",
	},
	key{
		name:   "linger",
		kind:   span{high: config.MaxLinger},
		sample: `"30s"`,
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.Linger }),
		// The digest covers the config as written, so that releases with different defaults agree on it.
		value: valueOf(func(v *config.VRRP) any {
			if !v.RequiresLinger() {
				return ""
			}
			return canonicalValue(span{}, &v.Linger)
		}),
		parts: valueOf(func(v *config.VRRP) any { return markDefault(v.Linger.String(), v.LingerDerived) }),
		help: "How long the old master keeps serving its open TCP connections after a handover, while new " +
			"connections go to the new master, so that planned work doesn't cut off clients (see " +
			"docs/connections.md). The nodes must be on the same Ethernet segment, and you can't combine it with " +
			"`units`, `move` or a `leader` tracker. Stopping haldir or rebooting shortens it to a minute. " +
			"Default: `\"30s\"` with `proxy` and for a plain LVS pair (see docs/reference/linger.md), otherwise `\"0s\"`, " +
			"which turns it off.",
	},
	key{
		name:   "max_pause",
		kind:   span{high: 10 * time.Second},
		preset: `"0s"`,
		sample: `"2s"`,
		traits: omitEmpty | omitPreset | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.MaxPause }),
		with:   `linger = "30s"`,
		help: "Keeps the master's open TCP connections alive if it freezes or is cut off for up to this long, as " +
			"happens during a VM snapshot (see docs/connections.md). The backup still takes over new connections " +
			"after the usual timeout. The downside is that after a real crash, clients wait longer for their open " +
			"connections to be reset.\n\n" +
			"It needs a longer `linger`, and doesn't cover a flapping link (see docs/reference/linger.md). With " +
			"`proxy`, the default changes to \"2s\".",
	},
	key{
		name:   "units",
		kind:   custom(unitLegal),
		traits: omitEmpty | addedLater,
		sample: `["wg-quick@wg0.service"]`,
		value:  valueOf(func(v *config.VRRP) any { return v.Units }),
		form:   "a list of systemd unit names",
		help: "The systemd units to run only on the master. Haldir starts them in the order listed once the node " +
			"holds the VIPs, and stops them before a handover. Disable the units so that systemd doesn't also start " +
			"them at boot.",
	},
	key{
		name:   "move",
		kind:   custom("[vrrp.move]"),
		traits: omitEmpty | addedLater | sensitive,
		value:  valueOf(func(v *config.VRRP) any { return canonicalMove(v.Move) }),
	},
	key{
		name:   "notify",
		kind:   custom("[vrrp.notify]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(v *config.VRRP) any { return canonicalNotify(v.Notify) }),
	},
)

// commandForm is the type of a program in the reference.
const commandForm = "a list with the absolute path of a script, followed by its arguments"

var moveKeys = newSection("[vrrp.move]",
	key{
		name:   "take",
		kind:   custom(commandLegal),
		traits: mandatory | sensitive,
		sample: `["/usr/local/bin/take-address"]`,
		form:   commandForm,
		help: "The script that tells the cloud to deliver the addresses to this node. The master retries at growing " +
			"intervals of up to a minute until it exits with 0, so it must be safe to run repeatedly.",
	},
	key{
		name:   "here",
		kind:   custom(commandLegal),
		traits: sensitive,
		sample: `["/usr/local/bin/address-is-here"]`,
		form:   commandForm,
		help: "A script that the master runs once a minute to confirm that the cloud still delivers the addresses " +
			"to it. Exit with 0 for yes and 1 for no. Any other exit status means that the script couldn't tell. " +
			"Default: none.",
	},
	key{
		name:   "addresses",
		kind:   custom(movedLegal),
		sample: `["203.0.113.10"]`,
		form:   "a list of IP addresses without a prefix length",
		help: "The addresses that clients connect to. Set this if they differ from the VIPs on the interface. " +
			"Default: the virtual router's addresses.",
	},
	key{
		name:   "user",
		kind:   name(),
		preset: `"nobody"`,
		sample: `"root"`,
		ptr:    ptrOf(func(m *config.Move) *string { return &m.User }),
		help: "The user that `take` and `here` run as. Haldir refuses to run a script that anyone other than root " +
			"can modify.",
	},
	key{
		name:   "timeout",
		kind:   span{low: time.Second, high: 5 * time.Minute},
		preset: `"10s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(m *config.Move) *time.Duration { return &m.Timeout }),
		help:   "How long `take` or `here` may run before haldir kills the script and its child processes.",
	},
)

var garpKeys = newSection("[vrrp.garp]",
	key{
		name:   "burst",
		kind:   integer{1, 100},
		preset: "5",
		sample: "10",
		ptr:    ptrOf(func(g *config.GARP) *int { return &g.Burst }),
		help: "How many announcements a new master sends for each VIP. With ARP, each announcement is one request " +
			"and one reply.",
	},
	key{
		name:   "spacing",
		kind:   span{high: 10 * time.Second},
		preset: `"300ms"`,
		sample: `"500ms"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Spacing }),
		help: "The gap between the announcements in a burst. Keep the whole burst longer than a second, because " +
			"Linux hosts ignore a change that comes within a second of the previous one.",
	},
	key{
		name:   "again",
		kind:   span{low: 100 * time.Millisecond, high: time.Hour, zero: "no second burst"},
		preset: `"5s"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Again }),
		help: "How long after the first burst of announcements a new master sends a second one, for switches and " +
			"hosts that weren't ready for the first.",
	},
	key{
		name:   "refresh",
		kind:   span{low: time.Second, high: 24 * time.Hour, zero: "none"},
		preset: `"1m"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Refresh }),
		help:   "How often the master repeats a single announcement once the bursts are over.",
	},
)

var syncGroupKeys = newSection("[[sync_group]]",
	key{
		name:   "name",
		kind:   name(),
		traits: mandatory,
		sample: `"inside-out"`,
		ptr:    ptrOf(func(g *config.SyncGroup) *string { return &g.Name }),
		help:   "Identifies the sync group in the status, in logs and in notifications.",
	},
	key{
		name:   "members",
		kind:   custom("names of [[vrrp]] blocks"),
		traits: mandatory,
		sample: `["edge", "inside"]`,
		value:  valueOf(func(g *config.SyncGroup) any { return slices.Sorted(slices.Values(g.Members)) }),
		form:   "a list of [[vrrp]] names",
		help: "The virtual routers that move together. They must all run on the same nodes, and should rank those " +
			"nodes in the same order of priority. If two nodes are both master, the election of the member whose " +
			"name sorts first settles it for the whole group.",
	},
	key{
		name:   "track",
		kind:   custom("[[sync_group.track]]"),
		traits: omitEmpty | sensitive,
		sample: `[{ interface = "eth2" }]`,
		value:  valueOf(func(g *config.SyncGroup) any { return canonicalTrack(g.Track) }),
		parts:  valueOf(func(g *config.SyncGroup) any { return g.Track }),
		form:   "a list of trackers, as in [[vrrp]]",
		help: "Trackers that apply to every member of the group. A tracker that you set on one member affects the " +
			"whole group too.",
	},
	key{
		name:   "notify",
		kind:   custom("[sync_group.notify]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(g *config.SyncGroup) any { return canonicalNotify(g.Notify) }),
	},
)

// advertInterval is the time between adverts. Its range depends on the key version.
type advertInterval struct{}

func (advertInterval) legal() string { return intervalSpan(3).legal() }

func (advertInterval) read(v value, into any) problem {
	allowed := intervalSpan(versionBeside(v.node))
	return allowed.read(v, into)
}

// versionBeside returns the VRRP version of the table that contains n, or zero if that version is invalid.
func versionBeside(n *syntax.Node) uint8 {
	version := n.Parent.Child("version")
	if version == nil {
		return 3
	}
	if i, ok := wholeNumber(version); ok && (i == 2 || i == 3) {
		return uint8(i)
	}
	return 0
}

// intervalSpan returns the range for a version of VRRP. For version 0, it includes the ranges of
// all versions.
func intervalSpan(version uint8) span {
	switch version {
	case 2:
		return span{low: time.Second, high: 255 * time.Second, step: time.Second, with: "version = 2"}
	case 3: // an advert has 12 bits for the interval, in centiseconds
		return span{
			low:  10 * time.Millisecond,
			high: 40950 * time.Millisecond,
			step: 10 * time.Millisecond,
		}
	}
	return span{low: 10 * time.Millisecond, high: 255 * time.Second, step: 10 * time.Millisecond}
}

// password is the authentication of version 2.
type password struct{}

func (password) legal() string { return authenticationLegal }

func (k password) read(v value, into any) problem {
	f := v.text(k.legal())
	text, known := v.found.reveal(f.value)
	switch {
	case !f.good:
		return problem{} // v.text has reported the error
	case versionBeside(v.node) == 3:
		return problem{message: "version 3 has no authentication", legal: "only with version = 2"}
	case known && text == "":
		return problem{message: "the password is empty", legal: k.legal() + ", or no key to disable authentication"}
	case len(text) > 8:
		return problem{
			message: "the password has " + strconv.Itoa(len(text)) + " octets",
			legal:   k.legal() + "; keepalived uses only the first 8",
		}
	case strings.Contains(text, "\x00"):
		return problem{message: "the password contains a NUL character", legal: k.legal()}
	}
	return store(into, config.Secret(f.value))
}
