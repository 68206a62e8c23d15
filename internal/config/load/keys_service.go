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
		help:   "The name of the service in the status, the log and commands.",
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
		form: "a list of addresses with ports",
		help: `The addresses and ports that clients connect to. The addresses are virtual addresses of one [[vrrp]]. ` +
			`Addresses and ports may be ranges, as in "192.0.2.100-192.0.2.109:80" and "192.0.2.100:8000-8099", ` +
			`with up to 64 combinations. The kernel balances each of them separately.`,
	},
	key{
		name:   "fwmark",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "7",
		digest: "FWMark",
		ptr:    ptrOf(func(s *config.Service) *uint32 { return &s.FWMark }),
		help: "Makes all of `listen` one service in the kernel for each family, selected by this firewall mark. " +
			"`listen` may then have ranges of any size. Persistence covers a client's connections to all addresses " +
			"and ports. haldir marks the packets in its own nftables table. Nothing else may use the mark.",
	},
	key{
		name:   "protocol",
		kind:   oneOf{"tcp", "udp", "sctp"},
		preset: `"tcp"`,
		sample: `"udp"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Protocol }),
		help:   "The protocol of the service. For TCP and UDP on one port, write two services.",
	},
	key{
		name:   "scheduler",
		kind:   schedulers,
		preset: `"wlc"`,
		sample: `"rr"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Scheduler }),
		help: `How the kernel selects a real server for a new connection. ` +
			`"wlc" takes the server with the fewest connections for its weight, "rr" each server in turn, ` +
			`and "mh" the same server for the same client address. docs/ipvs.md compares all of them.`,
	},
	key{
		name:   "forward",
		kind:   oneOf(forwarding.Names()),
		preset: `"dr"`,
		sample: `"snat"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Forward }),
		help: "How packets reach the real servers. \"dr\" (direct routing): the real servers are on the director's " +
			"network, have the virtual address too (`haldir realserver run`) and answer clients directly. " +
			"\"tun\": the same through a tunnel, so they may be anywhere; a tunnel can also carry IPv6 over IPv4 " +
			"and IPv4 over IPv6. \"nat\": the answers return through the director, which can change ports. " +
			"\"snat\": like \"nat\", but the director replaces the source too, so the real servers need no setup, " +
			"and do not see the client's address.",
	},
	key{
		name:   "snat_source",
		kind:   custom(snatSourceLegal),
		traits: omitEmpty | addedLater,
		sample: `["192.0.2.100"]`,
		value:  valueOf(func(s *config.Service) any { return sortedText(s.Sources, netip.Addr.Compare) }),
		with:   `forward = "snat"`,
		form:   "a list of addresses, at most one of each family",
		help: "With `snat`: the address that the real servers see and reply to. " +
			"It must be a virtual address that moves with those of `listen`. " +
			"Default: the address in `listen`, or with `fwmark` the first of its range.",
	},
	key{
		name:   "receive",
		kind:   either{receiveAddress, receiveRedirect},
		preset: `"address"`,
		sample: `"redirect"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Redirect }),
		help: `How real servers accept packets with dr. "address": they have the virtual address. "redirect": ` +
			`they do not have it, and redirect its packets to their own address, optionally to a different port. ` +
			`This needs connection tracking on each real server.`,
	},
	schedulerFlagsKey,
	key{
		name:   "persistence",
		kind:   persistenceSpan,
		preset: `"0s"`,
		sample: `"10m"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Persistence }),
		help:   "How long new connections of a client go to the same real server (sticky sessions).",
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
		help: "Sends all IPv4 clients of one network to the same real server. Only with `persistence`.",
	},
	key{
		name:   "persistence_prefix",
		kind:   integer{1, 128},
		traits: omitEmpty,
		sample: "56",
		digest: "Prefix",
		ptr:    ptrOf(func(s *config.Service) *uint8 { return &s.Attributes.PersistencePrefix6 }),
		with:   `persistence = "10m"`,
		help: "Sends all IPv6 clients with the same prefix of this length to the same real server. " +
			"Only with `persistence`.",
	},
	key{
		name:   "persistence_engine",
		kind:   oneOf{"sip"},
		traits: omitEmpty,
		sample: `"sip"`,
		digest: "Engine",
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Attributes.PersistenceEngine }),
		with:   "protocol = \"udp\"\npersistence = \"10m\"",
		help: "The value that identifies a client instead of its address: \"sip\" uses the call ID. " +
			"Only with `persistence` and protocol = \"udp\".",
	},
	key{
		name:   "one_packet",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Attributes.OnePacket }),
		with:   `protocol = "udp"`,
		help: `Whether each datagram is balanced separately, for protocols with one request and one response. ` +
			`Only with protocol = "udp". ` +
			`With forward = "nat", no answer reaches a client.`,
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
		help: "The sum of weights that must be up for the service to count as served, " +
			"at most that of all real servers.",
	},
	key{
		name:   "hysteresis",
		kind:   integer{0, 1<<32 - 1},
		preset: "0",
		sample: "1",
		ptr:    ptrOf(func(s *config.Service) *uint32 { return &s.Pool.Hysteresis }),
		with:   "quorum = 2",
		help: "How far the sum of weights has to fall below the quorum to lose it, " +
			"and to exceed it to regain it. Less than the quorum.",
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
		form: `an address, which may have a port with NAT, or "local"`,
		help: `The fallback server for new connections while the quorum is lost. "local" is the director itself. ` +
			`Real servers that are up keep their connections. The sorry server is not checked.`,
	},
	key{
		name:   "on_failure",
		kind:   oneOf{config.RemoveOnFailure, config.DrainOnFailure, config.QuiesceOnFailure},
		preset: `"remove"`,
		sample: `"drain"`,
		ptr:    ptrOf(func(s *config.Service) *string { return &s.Pool.OnFailure }),
		help: `What happens to the connections of a real server that goes down. It gets no new ones. ` +
			`"remove" cuts them, so that clients connect to a different server. ` +
			`"drain" lets TCP connections continue for the drain time, unless the machine does not answer at all. ` +
			`"quiesce" keeps them without a limit.`,
	},
	key{
		name:   "slow_start",
		kind:   span{low: time.Second, high: time.Hour, zero: "no slow start"},
		preset: `"0s"`,
		sample: `"1m"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Pool.SlowStart }),
		help: "The time in which a real server that came up reaches its full share of connections, in 20 steps. " +
			"The weights in the kernel are then up to 100 times larger. " +
			"Not with the schedulers rr, lc, fo, ovf, dh, sh and mh.",
	},
	key{
		name:   "panic",
		kind:   percentage{},
		preset: `"0%"`,
		sample: `"50%"`,
		ptr:    ptrOf(func(s *config.Service) *uint8 { return &s.Pool.Panic }),
		help: "If the servers that are not down have less than this share of all weights, the checks are probably " +
			"wrong and not the servers, so failing servers stay in the pool. " +
			`With "1%", that happens only if no server is up. A lost quorum is still reported. ` +
			"If the quorum is lost too, a sorry server takes precedence.",
	},
	key{
		name:   "drain",
		kind:   span{low: time.Second, high: 24 * time.Hour, zero: "close them immediately"},
		preset: `"5m"`,
		sample: `"1h"`,
		ptr:    ptrOf(func(s *config.Service) *time.Duration { return &s.Pool.Drain }),
		help: "How long existing connections to a real server may continue after it was removed from " +
			"the configuration or by `haldir drain`, or has failed with `on_failure = \"drain\"`. " +
			"It gets no new ones in this time.",
	},
	key{
		name:   "load",
		kind:   either{"master", "always"},
		preset: `"master"`,
		sample: `"always"`,
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.LoadAlways }),
		help: `Which directors have the service in their kernel: "master", only the master, ` +
			`so that a backup can be a real server at the same time; ` +
			`or "always", all nodes, so that connections from [connection_sync] find their real server.`,
	},
	key{
		name:   "stateless",
		kind:   boolean{},
		preset: "false",
		traits: omitEmpty,
		ptr:    ptrOf(func(s *config.Service) *bool { return &s.Stateless }),
		help: "Whether either node can continue any connection without having seen it, " +
			"because only the client's address selects the real server. Needs the scheduler mh, " +
			"which becomes the default, or sh. Not with nat or `persistence`. See docs/connections.md.",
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
		help:   `With several checks: whether a real server must pass "all" of them or "any".`,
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
		help: `The encapsulation: "ipip" adds 20 bytes to each packet, "gre" 24 and "gue" 32. ` +
			`"gue" uses UDP, which every network forwards. ` +
			`Its real servers need the kernel module fou, which is not loaded automatically.`,
	},
	key{
		name:   "port",
		kind:   integer{1, 65535},
		sample: "6080",
		ptr:    ptrOf(func(t *config.Tunnel) *uint16 { return &t.Port }),
		with:   `type = "gue"`,
		help:   "The UDP port of the real servers. Required with gue, and only with it.",
	},
	key{
		name:   "checksum",
		kind:   oneOf{"none", "full", "remote"},
		preset: `"none"`,
		sample: `"full"`,
		ptr:    ptrOf(func(t *config.Tunnel) *string { return &t.Checksum }),
		with:   `type = "gre"`,
		help: `The checksum in the header of the tunnel. "full" needs gue or gre. ` +
			`"remote" needs gue, and the real server computes the checksum.`,
	},
)

var realKeys = newSection("[[service.real]]",
	key{
		name:   "address",
		kind:   custom(realLegal),
		traits: mandatory,
		sample: `"192.0.2.11"`,
		value:  valueOf(func(r *config.Real) any { return r.String() }),
		form:   `an address, which may have a port with NAT, or "local"`,
		help: `The real server's own address. It serves the listeners of the same family. ` +
			`With NAT it may have a port: "192.0.2.11:8080", "[2001:db8::11]:8080". ` +
			`"local" is the master itself, with the program that listens there on the port of the service.`,
	},
	key{
		name:   "weight",
		kind:   integer{0, 65535},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Weight }),
		help:   "The server's share of connections. With 0 it gets no new ones.",
	},
	key{
		name:   "upper",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "1000",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Upper }),
		help: "At this number of connections the server gets no new ones until it has fewer than `lower`. " +
			"Closed connections count for two minutes, and UDP flows for five. Default: no limit.",
	},
	key{
		name:   "lower",
		kind:   integer{1, 1<<32 - 1},
		traits: omitEmpty,
		sample: "800",
		ptr:    ptrOf(func(r *config.Real) *uint32 { return &r.Lower }),
		with:   "upper = 1000",
		help: "A server that has reached `upper` gets new connections again when it has fewer than this. " +
			"Default: three quarters of `upper`.",
	},
	key{
		name:   "check",
		kind:   custom("[service.real.check]"),
		traits: omitEmpty | sensitive,
		value:  valueOf(func(r *config.Real) any { return canonicalChecks(r.Checks) }),
		parts:  valueOf(func(r *config.Real) any { return r.Checks }),
		sample: `{ address = "198.51.100.12", port = 8081 }`,
		form:   "a table with the keys of [service.check]",
		help: "A check for only this server. Missing keys are taken from [service.check], unless the types differ " +
			"or there are several checks. The additional key `address` is checked instead of the " +
			"real server's address. Default: the checks of the service.",
	},
)
