package load

import (
	"net/netip"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

var anycastKeys = newSection("[[anycast]]",
	key{
		name:   "name",
		kind:   name(),
		traits: mandatory,
		sample: `"routed"`,
		ptr:    ptrOf(func(a *config.Anycast) *string { return &a.Name }),
		help:   "Identifies this block in the status. It can't be the name of a [[vrrp]] block.",
	},
	key{
		name:   "addresses",
		kind:   custom(anycastLegal),
		traits: mandatory,
		sample: `["203.0.113.10", "2001:db8:a::10"]`,
		value:  valueOf(func(a *config.Anycast) any { return sortedText(a.Addresses, netip.Addr.Compare) }),
		form:   "a list of IP addresses without a prefix length",
		help: "The VIPs that all healthy nodes hold at the same time, for BIRD or FRR to announce (see " +
			"docs/anycast.md). Services that listen on them default to stateless = true.",
	},
	key{
		name:   "interface",
		kind:   parsed[string]{interfaceLegal, parseAnycastInterface},
		preset: strconv.Quote(config.AnycastDummy),
		sample: `"eth1"`,
		ptr:    ptrOf(func(a *config.Anycast) *string { return &a.Interface }),
		help: "The interface that haldir puts the VIPs on, and whose addresses your routing daemon announces. " +
			"Haldir creates the default one as a dummy interface. If you name another, it must already exist and " +
			"can't be `lo`.",
	},
	key{
		name:   "track",
		kind:   custom("[[anycast.track]]"),
		form:   "a list of trackers",
		traits: omitEmpty | sensitive,
		sample: `[{ process = "bird" }]`,
		value:  valueOf(func(a *config.Anycast) any { return canonicalTrack(a.Track) }),
		parts:  valueOf(func(a *config.Anycast) any { return a.Track }),
		help: "The conditions this node must meet to offer the VIPs. If any tracker is down, the node withdraws " +
			"them. These are the same trackers as in [[vrrp]], except that you can't use `weight`, `number` or " +
			"`leader`.",
	},
	key{
		name:   "linger",
		kind:   span{high: time.Minute},
		preset: `"5s"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(a *config.Anycast) *time.Duration { return &a.Linger }),
		help: "How long the node keeps answering and forwarding traffic after it withdraws the VIPs. Make it long " +
			"enough for your routers to switch to the other nodes.",
	},
	key{
		name:   "keep_if_all_down",
		kind:   boolean{},
		preset: "false",
		sample: "true",
		traits: omitEmpty,
		ptr:    ptrOf(func(a *config.Anycast) *bool { return &a.KeepIfAllDown }),
		help: "Keeps offering the VIPs even when a tracker or all the real servers are down. An anycast node can't " +
			"tell whether the other nodes are healthy, so only turn this on for a node that your routers use as a " +
			"last resort.",
	},
	key{
		name:   "notify",
		kind:   custom("[anycast.notify]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(a *config.Anycast) any { return canonicalNotify(a.Notify) }),
	},
)

var anycastNotifyKeys = newSection("[anycast.notify]", notifyKeys(config.AnycastNotifyStates())...)
