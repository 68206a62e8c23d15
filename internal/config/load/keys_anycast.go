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
		help:   "The name in the status. No [[vrrp]] block may have it.",
	},
	key{
		name:   "addresses",
		kind:   custom(anycastLegal),
		traits: mandatory,
		sample: `["203.0.113.10", "2001:db8:a::10"]`,
		value:  valueOf(func(a *config.Anycast) any { return sortedText(a.Addresses, netip.Addr.Compare) }),
		help: "Addresses that every healthy node has at the same time, " +
			"for BIRD or FRR to announce (docs/anycast.md). Their services are stateless by default.",
	},
	key{
		name:   "interface",
		kind:   parsed[string]{interfaceLegal, parseAnycastInterface},
		preset: strconv.Quote(config.AnycastDummy),
		sample: `"eth1"`,
		ptr:    ptrOf(func(a *config.Anycast) *string { return &a.Interface }),
		help: "The interface whose addresses the routing daemon announces. haldir creates the default as a dummy. " +
			"Any other one has to exist, and cannot be lo.",
	},
	key{
		name:   "track",
		kind:   custom("[[anycast.track]]"),
		form:   "a list of trackers",
		traits: omitEmpty | sensitive,
		sample: `[{ process = "bird" }]`,
		value:  valueOf(func(a *config.Anycast) any { return canonicalTrack(a.Track) }),
		parts:  valueOf(func(a *config.Anycast) any { return a.Track }),
		help: "Trackers as for a virtual router, but without weight, number and leader. " +
			"The node offers the addresses only while all are up.",
	},
	key{
		name:   "linger",
		kind:   span{high: time.Minute},
		preset: `"5s"`,
		sample: `"10s"`,
		ptr:    ptrOf(func(a *config.Anycast) *time.Duration { return &a.Linger }),
		help: "How long the node still answers and forwards after it has withdrawn the addresses. " +
			"The routers have to follow in this time.",
	},
	key{
		name:   "keep_if_all_down",
		kind:   boolean{},
		preset: "false",
		sample: "true",
		traits: omitEmpty,
		ptr:    ptrOf(func(a *config.Anycast) *bool { return &a.KeepIfAllDown }),
		help: "Whether the node offers the addresses even while trackers or all real servers are down. " +
			"It cannot know the state of other nodes, " +
			"so use this only on a node whose route is the last resort of the routers.",
	},
	key{
		name:   "notify",
		kind:   custom("[anycast.notify]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(a *config.Anycast) any { return canonicalNotify(a.Notify) }),
	},
)

var anycastNotifyKeys = newSection("[anycast.notify]", notifyKeys(config.AnycastNotifyStates())...)
