package load

import (
	"cmp"
	"math"
	"net/netip"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

var nodeKeys = newSection("[node]",
	key{
		name:   "name",
		kind:   name(),
		sample: `"lvs1"`,
		ptr:    ptrOf(func(c *config.Config) *string { return &c.Node }),
		help: "The name of this node in priorities. `haldir run --node NAME` overrides it. " +
			"Do not set it in a file that both nodes share. Default: the host name up to its first dot.",
	},
)

var marksKeys = newSection("[checks]",
	key{
		name:   "mark_base",
		kind:   integer{1, 1<<32 - config.MarkCount},
		preset: "0x48410000",
		sample: "0x20000000",
		ptr:    ptrOf(func(c *config.Config) *uint32 { return &c.MarkBase }),
		help: `The first of 65536 firewall marks for checks with via = "vip". IPVS has a service for each mark ` +
			`in use. Nothing else on this host may use them. The nodes may have different ones.`,
	},
)

var ipvsKeys = newSection("[ipvs]",
	key{
		name: "timeouts",
		kind: group{timeoutKeys},
		ptr:  ptrOf(func(c *config.Config) *config.Timeouts { return &c.Timeouts }),
		value: valueOf(func(c *config.Config) any {
			return map[string]string{
				"tcp":     phrase.Duration(c.Timeouts.TCP, phrase.Exact),
				"tcp_fin": phrase.Duration(c.Timeouts.TCPFin, phrase.Exact),
				"udp":     phrase.Duration(c.Timeouts.UDP, phrase.Exact),
			}
		}),
	},
	key{
		name:   "expire_quiescent_template",
		kind:   boolean{},
		traits: omitEmpty | omitPreset | addedLater,
		preset: "true",
		value:  valueOf(func(c *config.Config) any { return strconv.FormatBool(!c.KeepQuiescentTemplates) }),
		help: "Whether a persistent client leaves a real server of weight 0 with its next connection. " +
			"Set it to false to let sticky sessions finish on that server while new clients go elsewhere. " +
			"It applies to every service with `persistence`, whatever set the weight to 0: " +
			"the config, `haldir weight`, `haldir drain` or `on_failure`. See docs/ipvs.md.",
	},
)

// decodeIPVS reads the table [ipvs].
func (l *loader) decodeIPVS(t *table) {
	t.fill(ipvsKeys, &l.config)
	l.config.KeepQuiescentTemplates = !t.boolean("expire_quiescent_template").or(true)
}

var (
	vrrpNotifyKeys    = newSection("[vrrp.notify]", notifyKeys(config.NotifyStates())...)
	groupNotifyKeys   = newSection("[sync_group.notify]", notifyKeys(config.NotifyStates())...)
	serviceNotifyKeys = newSection("[service.notify]", notifyKeys(config.ServiceNotifyStates())...)
)

func notifyKeys(states []string) []key {
	events := map[string]string{
		"master": "this node has become master, and has the addresses",
		"backup": "this node has become backup, also after a start",
		"fault": "this node cannot take part in the election, " +
			"because a link, an address or a tracker has failed",
		"stop": "this node leaves the election because of a stop, " +
			"maintenance or a reload that removes the router",
		"any": "one of the states above begins, after the hook for that state. " +
			"A program gets four more arguments, as in keepalived: the type, the name, the state and the priority",
		"offered":         "this node has begun to offer the addresses to the routers",
		"withdrawn":       "this node has withdrawn the addresses, or finds at its start that it cannot offer them",
		"peer_lost":       "no other node can take over any more",
		"peer_back":       "another node can take over again",
		"verdict":         "the first line of haldir status has changed its state, as from OK to Not served",
		"quorum_lost":     "too few real servers answer clients, even if a sorry server replaces them",
		"quorum_regained": "enough real servers answer again",
		"real_down":       "a real server goes down",
		"real_up":         "a real server comes up",
	}
	samples := map[string]string{
		"backup": `{ url = "https://hooks.example.org/haldir?token=x" }`,
		"fault":  `{ command = ["/usr/local/bin/page", "fault"], url = "https://hooks.example.org/haldir" }`,
	}
	var keys []key
	for _, state := range states {
		sample := cmp.Or(samples[state], `["/usr/local/bin/page", "`+state+`"]`)
		keys = append(keys, key{
			name:   state,
			kind:   custom(notifyLegal),
			traits: sensitive,
			sample: sample,
			form:   "a program as a list, or a table with command, url or both",
			help:   "Runs when " + events[state] + ".",
		})
	}
	return append(keys,
		key{
			name:   "user",
			kind:   name(),
			preset: `"nobody"`,
			sample: `"root"`,
			ptr:    ptrOf(func(n *config.Notify) *string { return &n.User }),
			help:   "The user that runs the programs. haldir refuses programs that anybody but root can change.",
		},
		key{
			name:   "timeout",
			kind:   span{low: time.Second, high: 5 * time.Minute, zero: "no limit"},
			preset: `"10s"`,
			sample: `"30s"`,
			ptr:    ptrOf(func(n *config.Notify) *time.Duration { return &n.Timeout }),
			help:   "After this time a program is killed with its children.",
		},
	)
}

// checkKeys are the keys of a check with the default type, tcp. They come from check_types.go, which
// lists the keys of every type.
var checkKeys = newSection("[service.check]", defaultCheckKeys()...)

func defaultCheckKeys() []key {
	names := slices.Concat(commonCheckKeys(), sharedCheckKeys(), tcpKeys())
	return slicesx.Map(names, func(name string) key {
		return key{name: name, kind: custom("")}
	})
}

var connectionSyncKeys = newSection("[connection_sync]",
	key{
		name:   "interface",
		kind:   custom(interfaceLegal),
		traits: mandatory,
		sample: `"eth1"`,
		value:  valueOf(func(s *config.ConnectionSync) any { return cmp.Or(s.InterfaceTemplate, s.Interface) }),
		help: "The interface for the messages. Use a network that only the nodes can reach, " +
			"because everyone who can send there can forge connections. It may be a template.",
	},
	key{
		name:   "id",
		kind:   integer{1, 255},
		traits: mandatory,
		sample: "51",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.ID }),
		help:   "The ID of the pair. It is the same on both nodes, and no other pair on that network may have it.",
	},
	key{
		name:   "group",
		kind:   parsed[netip.Addr]{groupLegal, parseGroup},
		preset: `"224.0.0.81"`,
		sample: `"224.0.0.82"`,
		ptr:    ptrOf(func(s *config.ConnectionSync) *netip.Addr { return &s.Group }),
		help:   "The multicast group of the messages.",
	},
	key{
		name:   "port",
		kind:   integer{1, 65535},
		preset: "8848",
		sample: "8849",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint16 { return &s.Port }),
		help:   "The UDP port of the messages.",
	},
	key{
		name:   "ttl",
		kind:   integer{1, 255},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.TTL }),
		help:   "The time to live of the messages. 1 keeps them on this network.",
	},
	key{
		name:   "refresh",
		kind:   span{low: time.Second, high: 10 * time.Minute, step: time.Second},
		preset: `"10s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(s *config.ConnectionSync) *time.Duration { return &s.Refresh }),
		help:   "The time between messages about a connection in use. The first one is sent when it is established.",
	},
	key{
		name:   "retries",
		kind:   integer{0, 3},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.Retries }),
		help:   "How often each message is repeated until the next one, because messages may get lost.",
	},
	key{
		name:   "queue",
		kind:   integer{1, math.MaxInt32},
		traits: omitEmpty,
		sample: "65536",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint32 { return &s.Queue }),
		help:   "How many messages may wait to be sent. Default: the kernel chooses by its memory.",
	},
)

// kernelTimeout has the limits of ipvsadm.
var kernelTimeout = span{
	low:  time.Second,
	high: 31 * 24 * time.Hour,
	step: time.Second,
	zero: "the value of the kernel",
}

var timeoutKeys = newSection("[ipvs.timeouts]",
	key{
		name:   "tcp",
		kind:   kernelTimeout,
		preset: `"0s"`,
		sample: `"1h"`,
		ptr:    ptrOf(func(t *config.Timeouts) *time.Duration { return &t.TCP }),
		help: "How long the kernel keeps an established TCP connection without packets. " +
			"The kernel's own default is 15 minutes.",
	},
	key{
		name:   "tcp_fin",
		kind:   kernelTimeout,
		preset: `"0s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(t *config.Timeouts) *time.Duration { return &t.TCPFin }),
		help:   "How long the kernel keeps a TCP connection after a FIN. The kernel's own default is 2 minutes.",
	},
	key{
		name:   "udp",
		kind:   kernelTimeout,
		preset: `"0s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(t *config.Timeouts) *time.Duration { return &t.UDP }),
		help: "How long the kernel keeps the entry of a UDP client without packets. " +
			"The kernel's own default is 5 minutes.",
	},
)

var apiKeys = newSection("[api]",
	key{
		name:   "socket",
		kind:   parsed[string]{socketLegal, parseSocket},
		sample: `"/run/haldir/haldir.sock"`,
		ptr:    ptrOf(func(a *config.API) *string { return &a.Socket }),
		help: "The Unix socket for `haldir status` and the other commands. " +
			"Default: haldir.sock in the run directory.",
	},
	key{
		name:   "group",
		kind:   name(),
		sample: `"monitoring"`,
		ptr:    ptrOf(func(a *config.API) *string { return &a.Group }),
		help: "A group of this host whose members can use the commands that only read, " +
			"such as `haldir status` and `haldir events`. Default: only root can.",
	},
	key{
		name:   "listen",
		kind:   parsed[netip.AddrPort]{apiListenLegal, parseAPIListen},
		sample: `"127.0.0.1:9512"`,
		ptr:    ptrOf(func(a *config.API) *netip.AddrPort { return &a.Listen }),
		help: "The address where HTTP serves the status page (/), metrics for Prometheus (/metrics) and the status " +
			"as JSON (/status). Everyone who can reach it can read them, but not change anything. Default: none.",
	},
	key{
		name:   "hosts",
		kind:   custom(hostNameLegal),
		traits: omitEmpty | addedLater,
		sample: `["lvs1.example.org"]`,
		with:   `listen = "127.0.0.1:9512"`,
		value:  valueOf(func(a *config.API) any { return a.Hosts }),
		form:   "a list of host names without a port",
		help: "Further names by which browsers reach the status page, for example through a proxy. " +
			"If `listen` is on loopback, the page and its JSON otherwise answer only to IP addresses, " +
			"`localhost` and the names of this node, so that no web site can read them through your browser. " +
			"/metrics and /master/NAME answer to any name.",
	},
)
