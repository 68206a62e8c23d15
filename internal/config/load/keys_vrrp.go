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
		help:   "The name of the virtual router in the status, the log and commands.",
	},
	key{
		name:   "interface",
		kind:   custom(interfaceLegal),
		traits: mandatory,
		sample: `"eth0"`,
		value:  valueOf(func(v *config.VRRP) any { return cmp.Or(v.InterfaceTemplate, v.Interface) }),
		help: "The interface for the adverts and the addresses. " +
			"If it does not exist, the virtual router waits for it. It may be a template.",
	},
	key{
		name:   "router_id",
		kind:   integer{1, 255},
		traits: mandatory,
		sample: "100",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.RouterID }),
		help: "The number of the virtual router in adverts (VRID). " +
			"It is the same on all nodes, and no other virtual router on this network may have it.",
	},
	key{
		name:   "version",
		kind:   integer{2, 3},
		preset: "3",
		sample: "2",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.Version }),
		help: "The version of VRRP: 3 (RFC 9568), or 2 (RFC 3768, only IPv4) for peers " +
			"that do not support version 3. It is the same on all nodes.",
	},
	key{
		name:   "checksum",
		kind:   oneOf{"rfc5798", "rfc9568"},
		preset: `"rfc5798"`,
		sample: `"rfc9568"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(v *config.VRRP) *string { return &v.Checksum }),
		help: `The checksum of version 3 over IPv4: "rfc5798" includes the source and destination addresses, ` +
			`as most other implementations expect, and "rfc9568" does not. haldir accepts both. Not with version = 2.`,
	},
	key{
		name:   "authentication",
		kind:   password{},
		traits: omitEmpty | sensitive,
		sample: `"k3eps0ut"`,
		ptr:    ptrOf(func(v *config.VRRP) *config.Secret { return &v.Authentication }),
		with:   "version = 2",
		help: "The simple-text password of version 2, the same on all nodes. " +
			"It prevents mistakes but does not stop attackers, because everyone on the link can read it.",
	},
	key{
		name:   "hmac",
		kind:   oneOf{"receive", "permissive", "enforce"},
		traits: omitEmpty | addedLater,
		sample: `"enforce"`,
		ptr:    ptrOf(func(v *config.VRRP) *string { return &v.HMAC }),
		help: `Whether adverts are signed with the pair key (docs/security.md), so that a host without the ` +
			`key cannot become master. Set it to "receive" on all nodes, then to "permissive", then to "enforce".`,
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
		form: "a table of node names and whole numbers from 1 to 255, or one number for all nodes",
		help: "The node with the highest priority becomes master. A node that is missing in the table does not run " +
			"this virtual router. Only the node that owns the addresses may have 255. " +
			"Between equal priorities the higher IP address wins an election. Default: 100 for all nodes.",
	},
	key{
		name:   "interval",
		kind:   advertInterval{},
		preset: `"1s"`,
		sample: `"100ms"`,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.Interval }),
		help: `The time between adverts, the same on all nodes. A backup takes over from a crashed master after 3 ` +
			`intervals and (256 - priority) / 256 of an interval: 3.6 s with the defaults, and 0.36 s with "100ms". ` +
			`A pause of the master for that long then causes a takeover too; docs/vrrp.md has the trade. ` +
			`With version = 2, the interval is 1 to 255 whole seconds, and the fraction is of a second.`,
	},
	key{
		name:   "preempt",
		kind:   boolean{},
		preset: "true",
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.Preempt }),
		// The digest ignores LeaderStays, because release 0.4.0 must compute the same one.
		value: valueOf(func(v *config.VRRP) any { return v.Preempt || v.LeaderStays }),
		parts: valueOf(func(v *config.VRRP) any { return v.Preempt }),
		help: "Whether a node with a higher priority takes over from a working master. " +
			"With a tracker that has leader = true, the default is false.",
	},
	key{
		name:   "preempt_delay",
		kind:   span{high: time.Hour},
		preset: `"0s"`,
		sample: `"30s"`,
		traits: omitEmpty | omitPreset,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.PreemptDelay }),
		help: "How long a node with a higher priority waits before it takes over from a working master. " +
			"A master that stalled skips this delay, at most once in ten minutes. " +
			"It always skips it after a pause that `max_pause` covers, which excludes a flapping link.",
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
		form: "a list of up to 255 IPv4 and IPv6 addresses, each with the prefix length of its network",
		help: "The virtual addresses. Options of the ip command may follow an address: " +
			"dev for a different interface (not with `vmac`), label, scope (global, site, link, host) and broadcast, " +
			"as in \"192.0.2.102/24 dev eth1 label eth1:0\". The election stays on the interface of the router, " +
			"so track the other interface. If hosts use the virtual router as their IPv6 default router, " +
			"include a link-local address (\"fe80::100/64\"). " +
			"The list may be empty if only a cloud moves an address ([vrrp.move]).",
	},
	key{
		name:   "also",
		kind:   custom(alsoLegal),
		traits: omitEmpty,
		sample: `["192.0.2.101/24 dev eth1 label eth1:web"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Also) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Also, config.ExtraAddress.Text) }),
		form:   "a list of addresses, with the same options as in `addresses`",
		help: "More addresses that move with the virtual router but are not in its adverts. " +
			"There may be any number of them, on any interface. Services may listen on them.",
	},
	key{
		name:   "routes",
		kind:   custom(routeLegal),
		traits: omitEmpty,
		sample: `["default via 192.0.2.1 dev eth0 src 192.0.2.100 table 100"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Routes) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Routes, config.Route.Text) }),
		form:   "a list of routes in the syntax of the ip command",
		help: "Routes that exist only on the master. A route has a destination or default, " +
			"optionally after blackhole, unreachable or prohibit, then via, dev, src, metric, table and onlink. " +
			"haldir marks its routes with protocol 72 and does not change any others.",
	},
	key{
		name:   "rules",
		kind:   custom(ruleLegal),
		traits: omitEmpty,
		sample: `["from 192.0.2.100 lookup 100 priority 1000"]`,
		value:  valueOf(func(v *config.VRRP) any { return plainTexts(v.Rules) }),
		parts:  valueOf(func(v *config.VRRP) any { return slicesx.Map(v.Rules, config.Rule.Text) }),
		form:   "a list of rules in the syntax of the ip command",
		help: "Routing rules that exist only on the master. A rule has from or to, iif, fwmark, lookup " +
			"and a priority from 1 to 32765. haldir marks its rules with protocol 72 and does not change any others.",
	},
	key{
		name:   "peers",
		kind:   custom(peerLegal),
		traits: omitEmpty,
		sample: `["192.0.2.1", "192.0.2.2"]`,
		value:  valueOf(func(v *config.VRRP) any { return sortedText(v.Peers, netip.Addr.Compare) }),
		form:   "a list of addresses without prefix length",
		help: "For networks without multicast (unicast VRRP): the nodes' own addresses on the interface, " +
			"at least one for each family of `addresses`. IPv6 peers are either all link-local, or none is. " +
			"Adverts are sent only to these addresses, and accepted only from them. " +
			"Use the same list with all nodes on each of them: a node skips its own address. " +
			"Default: none; adverts go by multicast.",
	},
	key{
		name:   "min_ttl",
		kind:   integer{1, 255},
		traits: omitEmpty,
		sample: "255",
		ptr:    ptrOf(func(v *config.VRRP) *uint8 { return &v.MinTTL }),
		with:   `peers = ["192.0.2.1", "192.0.2.2"]`,
		help: "The lowest TTL or hop limit of adverts and messages that is accepted from a peer. Peers send 255, " +
			"and each router on the way subtracts one, so 255 accepts only peers on this network. Only with `peers`.",
	},
	key{
		name:   "vmac",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.VMAC }),
		help: "Whether the addresses have the virtual MAC address of VRRP, 00:00:5e:00:01:VRID " +
			"or 00:00:5e:00:02:VRID for IPv6. It moves with them, so hosts never have to learn a new one, " +
			"but the switches have to permit that (docs/vrrp.md). It is the same on all nodes. Not with `peers`.",
	},
	key{
		name:   "without_carrier",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.WithoutCarrier }),
		help: "Whether a node keeps running while the interface has no carrier. " +
			"Use this for a direct cable between the nodes, with the addresses on other interfaces: " +
			"when one node is switched off, the other one loses its carrier too, and would give up the addresses. " +
			"If the cable breaks, both nodes become master, so track the other interfaces too.",
	},
	key{
		name:   "obey_firewall",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.ObeyFirewall }),
		help: "Whether this node ignores adverts that its own firewall drops. " +
			"By default they count, because a node that misses the adverts of the master becomes a second one. " +
			"It also stops a master from sending its adverts past that firewall during a reload of the rules.",
	},
	key{
		name:  "garp",
		kind:  group{garpKeys},
		ptr:   ptrOf(func(v *config.VRRP) *config.GARP { return &v.GARP }),
		value: valueOf(func(v *config.VRRP) any { return garpKeys.canonical(&v.GARP) }),
	},
	key{
		name:   "track",
		kind:   custom("[[vrrp.track]]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(v *config.VRRP) any { return canonicalTrack(v.Track) }),
		parts:  valueOf(func(v *config.VRRP) any { return v.Track }),
		sample: "[{ check = { port = 80 } }]",
		form:   "a list of trackers",
		help: "The conditions under which this node may be master, such as a proxy that answers. " +
			"The next section describes their keys.",
	},
	key{
		name:   "keep_if_all_down",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *bool { return &v.KeepIfAllDown }),
		with:   "track = [{ check = { port = 80 } }]",
		help: "Whether the last master keeps the addresses while trackers without a weight are down on every node. " +
			"By default no node has them then. It is the same on all nodes.",
	},
	key{
		name:   "linger",
		kind:   span{high: time.Minute},
		preset: `"0s"`,
		sample: `"30s"`,
		traits: omitEmpty | omitPreset | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.Linger }),
		help: "How long open TCP connections may finish on the old master after a handover, " +
			"while new ones go to the new " +
			"master (docs/connections.md). The nodes have to be on one Ethernet segment. " +
			"Not with `units`, `move` or a " +
			"tracker with `leader`.",
	},
	key{
		name:   "max_pause",
		kind:   span{high: 10 * time.Second},
		preset: `"0s"`,
		sample: `"2s"`,
		traits: omitEmpty | omitPreset | addedLater,
		ptr:    ptrOf(func(v *config.VRRP) *time.Duration { return &v.MaxPause }),
		with:   `linger = "30s"`,
		help: "How long the master may be frozen or cut off, as by a snapshot, without losing its open TCP connections " +
			"(docs/connections.md). New connections still go to the backup after the usual time. " +
			"After a real crash, open ones get their reset later. " +
			"A second loss of carrier within a minute counts as a flapping link and isn't covered. " +
			"`linger` must be longer than this.",
	},
	key{
		name:   "units",
		kind:   custom(unitLegal),
		traits: omitEmpty | addedLater,
		sample: `["wg-quick@wg0.service"]`,
		value:  valueOf(func(v *config.VRRP) any { return v.Units }),
		form:   "a list of names of systemd units",
		help: "Units of systemd that run only on the master. They start in this order when it has the addresses, " +
			"and stop before a handover. Disable them, so that systemd does not start them at boot.",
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
const commandForm = "a list: " + commandLegal

var moveKeys = newSection("[vrrp.move]",
	key{
		name:   "take",
		kind:   custom(commandLegal),
		traits: mandatory | sensitive,
		sample: `["/usr/local/bin/take-address"]`,
		form:   commandForm,
		help: "The program that makes the cloud send the addresses to this node. The master runs it again after 1, " +
			"2, 4 ... 60 s until it succeeds, so it must not matter how often it runs.",
	},
	key{
		name:   "here",
		kind:   custom(commandLegal),
		traits: sensitive,
		sample: `["/usr/local/bin/address-is-here"]`,
		form:   commandForm,
		help: "The program that finds out whether the master still has the addresses, once a minute: " +
			"status 0 means yes, 1 no, and any other unknown. Default: none.",
	},
	key{
		name:   "addresses",
		kind:   custom(movedLegal),
		sample: `["203.0.113.10"]`,
		form:   "a list of addresses without prefix length",
		help:   "The addresses that clients use. Default: those of the virtual router.",
	},
	key{
		name:   "user",
		kind:   name(),
		preset: `"nobody"`,
		sample: `"root"`,
		ptr:    ptrOf(func(m *config.Move) *string { return &m.User }),
		help:   "The user that runs the programs. haldir refuses programs that anybody but root can change.",
	},
	key{
		name:   "timeout",
		kind:   span{low: time.Second, high: 5 * time.Minute},
		preset: `"10s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(m *config.Move) *time.Duration { return &m.Timeout }),
		help:   "After this time a program is killed with its children.",
	},
)

var garpKeys = newSection("[vrrp.garp]",
	key{
		name:   "burst",
		kind:   integer{1, 100},
		preset: "5",
		sample: "10",
		ptr:    ptrOf(func(g *config.GARP) *int { return &g.Burst }),
		help: "The number of frames for each address; with ARP, as many requests and as many replies. " +
			"The first is repeated after 20 ms, when the previous master has removed the address.",
	},
	key{
		name:   "spacing",
		kind:   span{high: 10 * time.Second},
		preset: `"300ms"`,
		sample: `"500ms"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Spacing }),
		help: "The time between the frames of a burst. " +
			"Linux hosts ignore a change within a second of the last one, so a burst should take longer than that.",
	},
	key{
		name:   "again",
		kind:   span{low: 100 * time.Millisecond, high: time.Hour, zero: "no second burst"},
		preset: `"5s"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Again }),
		help:   "The time from the first burst to a second one.",
	},
	key{
		name:   "refresh",
		kind:   span{low: time.Second, high: 24 * time.Hour, zero: "none"},
		preset: `"1m"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(g *config.GARP) *time.Duration { return &g.Refresh }),
		help:   "The time between single announcements after the bursts.",
	},
)

var syncGroupKeys = newSection("[[sync_group]]",
	key{
		name:   "name",
		kind:   name(),
		traits: mandatory,
		sample: `"inside-out"`,
		ptr:    ptrOf(func(g *config.SyncGroup) *string { return &g.Name }),
		help:   "The name of the group in the status, the log and notifications.",
	},
	key{
		name:   "members",
		kind:   custom("names of [[vrrp]] blocks"),
		traits: mandatory,
		sample: `["edge", "inside"]`,
		value:  valueOf(func(g *config.SyncGroup) any { return slices.Sorted(slices.Values(g.Members)) }),
		form:   "a list of names of [[vrrp]] blocks",
		help: "The virtual routers that move together. They have the same nodes, " +
			"preferably in the same order of priority. If two masters meet, the member whose name sorts first decides.",
	},
	key{
		name:   "track",
		kind:   custom("[[sync_group.track]]"),
		traits: omitEmpty | sensitive,
		sample: `[{ interface = "eth2" }]`,
		value:  valueOf(func(g *config.SyncGroup) any { return canonicalTrack(g.Track) }),
		parts:  valueOf(func(g *config.SyncGroup) any { return g.Track }),
		form:   "a list of trackers, as in [[vrrp]]",
		help:   "Trackers for all members. The trackers of each member also apply to the whole group.",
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
