package load

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// schedulers are the names of all schedulers in the kernel.
var schedulers = oneOf{"rr", "wrr", "lc", "wlc", "fo", "ovf", "lblc", "lblcr", "dh", "sh", "mh", "sed", "nq", "twos"}

// persistenceSpan has the same limit as ipvsadm. The kernel converts these seconds to jiffies, which must
// not overflow at any HZ.
var persistenceSpan = span{low: time.Second, high: 31 * 24 * time.Hour, step: time.Second, zero: "off"}

var serviceKeys = newSection("[[service]]",
	key{
		name:   "name",
		kind:   name(),
		traits: mandatory,
		sample: `"web"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Name }),
		help:   "Identifies the service in the status, in logs and on the command line.",
	},
	key{
		name:   "listen",
		kind:   custom(listenLegal),
		traits: mandatory,
		sample: `["192.0.2.100:80", "[2001:db8::100]:80"]`,
		value: valueOf(func(s *config.Service) any {
			if s.FWMark == 0 {
				return sortedText(s.Listen, netip.AddrPort.Compare)
			}
			sorted := sortedBy(s.Marked, config.Range.String)
			return slicesx.Map(sorted, config.Range.String)
		}),
		form: "a list of IP addresses with ports",
		help: "The addresses and ports that clients connect to. The addresses must all be VIPs of the same " +
			`[[vrrp]] or [[anycast]] block. You can give ranges, such as "192.0.2.100-192.0.2.109:80" or ` +
			`"192.0.2.100:8000-8099". The kernel balances each combination of address and port separately, so one ` +
			"range is limited to 64 combinations unless you set `fwmark`.",
	},
	key{
		name:   "fwmark",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "7",
		digest: "FWMark",
		ptr:    ptrOf(func(s *config.Service) *uint32 { return &s.FWMark }),
		help: "Combines everything in `listen` into one IPVS service per address family, selected by this firewall " +
			"mark. Use it for large ranges (up to 4096 addresses each, with any number of ports), or to make " +
			"persistence cover a client's connections to all the addresses and ports. Haldir marks the packets in " +
			"its own nftables table, so you only have to pick a mark that nothing else uses.",
	},
	key{
		name:   "protocol",
		kind:   oneOf{"tcp", "udp", "sctp"},
		preset: `"tcp"`,
		sample: `"udp"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Protocol }),
		help:   "The transport protocol to balance. To serve both TCP and UDP on one port, define two services.",
	},
	key{
		name:   "scheduler",
		kind:   schedulers,
		preset: `"wlc"`,
		sample: `"rr"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Scheduler }),
		value:  valueOf(digestedScheduler),
		parts:  valueOf(shownScheduler),
		help: `How the kernel picks a real server for each new connection. "wlc" picks the server with the fewest ` +
			`connections relative to its weight, "rr" takes the servers in turn, and "mh" keeps each client address ` +
			`on the same server. The default is "wrr" with one_packet, which leaves no connections to count, and ` +
			"\"mh\" with `stateless`. For a comparison of all the schedulers, see docs/ipvs.md.",
	},
	key{
		name:   "forward",
		kind:   oneOf(forwarding.Names()),
		preset: `"dr"`,
		sample: `"snat"`,
		ptr:    ptrOf(func(s *config.Service) *string { return (*string)(&s.Forward) }),
		help: "How the director forwards packets to the real servers:\n\n" +
			`* "dr" (direct routing) has the real servers reply directly to clients. They must be on the director's ` +
			"network and have the VIP configured too, which `haldir realserver run` does for you.\n" +
			`* "tun" works like "dr" but through a tunnel, so the real servers can be anywhere. The tunnel can also ` +
			"carry IPv6 over IPv4, or IPv4 over IPv6.\n" +
			`* "nat" needs the replies to return through the director, and lets the real servers use a different ` +
			"port.\n" +
			`* "snat" works like "nat" but also rewrites the source address. The real servers need no setup, but ` +
			"they don't see the client's address.",
	},
	key{
		name:   "snat_source",
		kind:   custom(snatSourceLegal),
		traits: omitEmpty | addedLater,
		sample: `["192.0.2.100"]`,
		value:  valueOf(func(s *config.Service) any { return sortedText(s.Sources, netip.Addr.Compare) }),
		with:   `forward = "snat"`,
		form:   "a list of IP addresses, at most one per address family",
		help: `The source address that the real servers see, and reply to, with forward = "snat". It must be a VIP ` +
			"that moves together with the ones in `listen`. Default: the address in `listen`, or the first address " +
			"of its range if you use `fwmark`.",
	},
	key{
		name:   "receive",
		kind:   either{receiveAddress, receiveRedirect},
		preset: `"address"`,
		sample: `"redirect"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Redirect }),
		help: `How the real servers accept packets for the VIP with forward = "dr". With "address", each real ` +
			`server has the VIP configured. With "redirect", it redirects those packets to its own address instead, ` +
			"and can change the port as it does so. Redirecting needs connection tracking on every real server.",
	},
	schedulerFlagsKey,
	key{
		name:   "persistence",
		kind:   persistenceSpan,
		preset: `"0s"`,
		sample: `"10m"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Persistence }),
		help: "Turns on sticky sessions: for this long, a client's new connections go to the same real server as " +
			"its last one.",
	},
	key{
		name:   "persistence_mask",
		kind:   parsed[uint8]{maskLegal, parseMask},
		traits: omitEmpty,
		sample: `"255.255.255.0"`,
		digest: "Mask",
		ptr:    ptrOf(func(s *config.Service) *uint8 { return &s.Attributes.PersistencePrefix }),
		value: valueOf(func(s *config.Service) any {
			if s.Attributes.PersistencePrefix == 0 {
				return ""
			}
			return fmt.Sprintf("/%d", s.Attributes.PersistencePrefix)
		}),
		with: `persistence = "10m"`,
		form: `a netmask such as "255.255.255.0", or a prefix length such as "/24"`,
		help: "Treats all IPv4 clients in a network of this size as one client, so that they stick to the same " +
			"real server. Requires `persistence`.",
	},
	key{
		name:   "persistence_prefix",
		kind:   integer{1, 128},
		traits: omitEmpty,
		sample: "56",
		digest: "Prefix",
		ptr:    ptrOf(func(s *config.Service) *uint8 { return &s.Attributes.PersistencePrefix6 }),
		with:   `persistence = "10m"`,
		help: "Treats all IPv6 clients that share a prefix of this length as one client, so that they stick to the " +
			"same real server. Requires `persistence`.",
	},
	key{
		name:   "persistence_engine",
		kind:   oneOf{"sip"},
		traits: omitEmpty,
		sample: `"sip"`,
		digest: "Engine",
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Attributes.PersistenceEngine }),
		with:   "protocol = \"udp\"\npersistence = \"10m\"",
		help: `Makes sessions sticky by something other than the client's address. The only engine, "sip", uses ` +
			"the SIP call ID. Requires `persistence` and protocol = \"udp\".",
	},
	key{
		name:   "one_packet",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Attributes.OnePacket }),
		with:   `protocol = "udp"`,
		help: "Balances every UDP datagram separately, which suits protocols with one request and one response, " +
			`such as DNS. Requires protocol = "udp". With forward = "nat", replies never reach the client, and you ` +
			`can't use it with "snat" at all.`,
	},
	key{
		name:   "tunnel",
		kind:   group{tunnelKeys},
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *config.Tunnel { return &s.Attributes.Tunnel }),
		value: valueOf(func(s *config.Service) any {
			tunnel := s.Attributes.Tunnel
			if s.Forward != forwarding.TUN {
				return map[string]any(nil)
			}
			return withoutEmpty(map[string]any{
				"type":     tunnel.Type,
				"checksum": tunnel.Checksum,
				"port":     int(tunnel.Port),
			})
		}),
	},
	key{
		name:   "quorum",
		kind:   integer{1, 1<<32 - 1},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(s *config.Service) *uint32 { return &s.Pool.Quorum }),
		help: "The minimum total weight of healthy real servers for the service to count as served. Raise it if " +
			"one server can't carry the whole load. It can't exceed the total weight of all the real servers.",
	},
	key{
		name:   "hysteresis",
		kind:   integer{0, 1<<32 - 1},
		preset: "0",
		sample: "1",
		ptr:    ptrOf(func(s *config.Service) *uint32 { return &s.Pool.Hysteresis }),
		with:   "quorum = 2",
		help: "Adds a margin around `quorum`, so that one unstable server doesn't keep flipping the service's " +
			"state. The service loses quorum when the healthy weight falls below `quorum` minus this value, and " +
			"regains it on reaching `quorum` plus this value. It must be less than `quorum`.",
	},
	key{
		name:   "sorry",
		kind:   custom(realLegal),
		traits: omitEmpty,
		sample: `"192.0.2.9"`,
		value: valueOf(func(s *config.Service) any {
			if s.Pool.Sorry == nil {
				return ""
			}
			return s.Pool.Sorry.String()
		}),
		form: `an IP address (with an optional port if you use NAT), or "local"`,
		help: `A fallback server that gets the new connections while the service has lost quorum. Use "local" for ` +
			"the director itself. Healthy real servers keep the connections they already have. Haldir doesn't run " +
			"health checks on the sorry server.",
	},
	key{
		name:   "on_failure",
		kind:   oneOf{string(config.RemoveOnFailure), string(config.DrainOnFailure), string(config.QuiesceOnFailure)},
		preset: `"remove"`,
		sample: `"drain"`,
		ptr:    ptrOf(func(s *config.Service) *string { return (*string)(&s.Pool.OnFailure) }),
		value:  valueOf(func(s *config.Service) any { return string(s.Pool.AsWritten().OnFailure) }),
		parts:  valueOf(shownOnFailure),
		help: "What happens to a real server's existing connections when it goes down. It gets no new connections " +
			"in any case.\n\n" +
			"* \"remove\" cuts them, so that clients reconnect to another server.\n" +
			"* \"drain\" lets TCP connections continue for the time set in `drain`, unless the host has stopped " +
			"responding altogether.\n" +
			"* \"quiesce\" keeps them indefinitely.\n\n" +
			"Web services, which have an HTTP check on a port that clients use, default to \"drain\" for at most a " +
			"minute (see docs/ipvs.md).",
	},
	key{
		name:   "slow_start",
		kind:   span{low: time.Second, high: time.Hour, zero: "no slow start"},
		preset: `"0s"`,
		sample: `"1m"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Pool.SlowStart }),
		help: "Ramps a real server up to its full share of connections over this time after it comes up. Use it for " +
			"servers that need to warm up. It doesn't work with the rr, lc, fo, ovf, dh, sh or mh schedulers.",
	},
	key{
		name:   "panic",
		kind:   percentage{},
		preset: `"0%"`,
		sample: `"50%"`,
		ptr:    ptrOf(func(s *config.Service) *uint8 { return &s.Pool.Panic }),
		value:  valueOf(func(s *config.Service) any { return fmt.Sprintf("%d%%", s.Pool.AsWritten().Panic) }),
		parts:  valueOf(shownPanic),
		form:   `a percentage from "1%" to "100%", or "0%" to turn it off`,
		help: "Guards against a faulty health check taking out most of the pool. If the servers that aren't down " +
			"make up less than this share of the total weight, haldir assumes that the checks are wrong and keeps " +
			`the failing servers in the pool, unless they were already dead. With "1%", that only happens when no ` +
			"server is up. If the service has also lost quorum, haldir still reports that, and a sorry server takes " +
			`precedence. Web services, which have an HTTP check on a port that clients use, default to "1%" (see ` +
			"docs/ipvs.md).",
	},
	key{
		name:   "drain",
		kind:   span{low: time.Second, high: 24 * time.Hour, zero: "close them immediately"},
		preset: `"5m"`,
		sample: `"1h"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Pool.Drain }),
		parts:  valueOf(shownDrain),
		help: "How long a real server's existing connections may continue once it stops getting new ones. This " +
			"applies when you remove the server from the config, when you run `haldir drain`, and when it fails with " +
			`on_failure = "drain". A sorry server that's no longer needed only drains if you set this, or if the ` +
			"service has an HTTP check on a port that clients use.",
	},
	key{
		name:   "load",
		kind:   either{"master", "always"},
		preset: `"master"`,
		sample: `"always"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.LoadAlways }),
		help: `Which directors load the service into their kernel. With "master", only the master does, so a ` +
			`backup can double as a real server. With "always", every node does, so that connections copied by ` +
			"[connection_sync] can find their real server.",
	},
	key{
		name:   "stateless",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Stateless }),
		help: "Lets either node continue a connection that it has never seen, because the choice of real server " +
			`depends only on the client's address (see docs/connections.md). This needs the "mh" or "sh" scheduler, ` +
			"and changes the default scheduler to \"mh\". You can't combine it with NAT or `persistence`.",
	},
	key{
		name:   "check",
		kind:   custom("[service.check]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(s *config.Service) any { return canonicalChecks(s.Checks) }),
		parts:  valueOf(func(s *config.Service) any { return s.Checks }),
	},
	key{
		name:   "healthy_when",
		kind:   oneOf{"all", "any"},
		preset: `"all"`,
		sample: `"any"`,
		traits: omitEmpty | omitPreset,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.HealthyWhen }),
		help: `Decides whether a real server with several health checks must pass "all" of them to be up, or just ` +
			`"any" one.`,
	},
	key{
		name:   "notify",
		kind:   custom("[service.notify]"),
		traits: omitEmpty | addedLater | sensitive,
		value:  valueOf(func(s *config.Service) any { return canonicalNotify(s.Notify) }),
	},
	key{
		name:   "real",
		kind:   custom("[[service.real]]"),
		traits: mandatory,
		parts:  valueOf(func(s *config.Service) any { return s.Real }),
		value: valueOf(func(s *config.Service) any {
			return canonicalBlocks(realKeys, s.Real, config.Real.String)
		}),
	},
)

var tunnelKeys = newSection("[service.tunnel]",
	key{
		name:   "type",
		kind:   oneOf{"ipip", "gue", "gre"},
		preset: `"ipip"`,
		sample: `"gre"`,
		ptr:    ptrOf(func(t *config.Tunnel) *string { return &t.Type }),
		help: `How packets are encapsulated. Because "gue" runs over UDP, it works on networks that don't forward ` +
			"the other two, and switches can spread it over several links. It needs the `fou` kernel module on the " +
			"real servers, and that module isn't loaded automatically.",
	},
	key{
		name:   "port",
		kind:   integer{1, 65535},
		sample: "6080",
		ptr:    ptrOf(func(t *config.Tunnel) *uint16 { return &t.Port }),
		with:   `type = "gue"`,
		help: `The UDP port on which the real servers receive tunneled packets. It's required with type = "gue" ` +
			"and invalid with the other types.",
	},
	key{
		name:   "checksum",
		kind:   oneOf{"none", "full", "remote"},
		preset: `"none"`,
		sample: `"full"`,
		ptr:    ptrOf(func(t *config.Tunnel) *string { return &t.Checksum }),
		with:   `type = "gre"`,
		help: `Adds a checksum to the tunnel header. "full" works with "gue" and "gre" tunnels. "remote" leaves ` +
			`computing the checksum to the real server, and only works with "gue".`,
	},
)

var realKeys = newSection("[[service.real]]",
	key{
		name:   "address",
		kind:   custom(realLegal),
		traits: mandatory,
		sample: `"192.0.2.11"`,
		value:  valueOf(func(r *config.Real) any { return r.String() }),
		form:   `an IP address (with an optional port if you use NAT), or "local"`,
		help: "The real server's own IP address. The server gets traffic for the `listen` addresses of the same " +
			`family. With NAT, you can add a port, as in "192.0.2.11:8080" or "[2001:db8::11]:8080". Use "local" to ` +
			"send connections to whatever is listening on the service's port on the master itself.",
	},
	key{
		name:   "name",
		kind:   parsed[string]{nameLegal, parseRealName},
		traits: omitEmpty | addedLater,
		sample: `"rs1"`,
		ptr:    ptrOf(func(r *config.Real) *string { return &r.Name }),
		help: "A label that the status, events and notifications show, and that you can use in place of the address, " +
			"as in `haldir drain rs1`. It's never looked up in DNS. If a machine has several addresses, give them the " +
			"same name, and one command covers them all. Default: none.",
	},
	key{
		name:   "weight",
		kind:   integer{0, 65535},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Weight }),
		help: "This server's share of new connections, relative to the other real servers. A server with weight 0 " +
			"gets none.",
	},
	key{
		name:   "upper",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "1000",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Upper }),
		help: "Caps the number of connections to this server. Once it reaches the cap, it gets no new connections " +
			"until the count drops below `lower`. Leave some headroom, because closed connections still count for " +
			"two minutes, and UDP flows for five. Default: no limit.",
	},
	key{
		name:   "lower",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "800",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Lower }),
		with:   "upper = 1000",
		help: "After a server has reached `upper`, its connection count must drop below this value before it gets " +
			"new connections again. Default: three quarters of `upper`.",
	},
	key{
		name:   "check",
		kind:   custom("[service.real.check]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(r *config.Real) any { return canonicalChecks(r.Checks) }),
		parts:  valueOf(func(r *config.Real) any { return r.Checks }),
		sample: `{ address = "198.51.100.12", port = 8081 }`,
		form:   "a table of [service.check] settings",
		help: "Overrides the health check for this one server. Any setting you leave out is inherited from " +
			"[service.check], unless the types differ or there are several checks. You can also set `address` here " +
			"to probe something other than the real server's own address. Default: the service's checks.",
	},
)
