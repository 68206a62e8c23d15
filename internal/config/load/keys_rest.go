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
		help: "The name that this node looks for in `priority` tables. Don't set it in a config that both nodes " +
			"share, or they'll both use the same name. `haldir run --node NAME` overrides it. Default: the hostname " +
			"up to the first dot.",
	},
)

var marksKeys = newSection("[checks]",
	key{
		name:   "mark_base",
		kind:   integer{1, 1<<32 - config.MarkCount},
		preset: "0x48410000",
		sample: "0x20000000",
		ptr:    ptrOf(func(c *config.Config) *uint32 { return &c.MarkBase }),
		help: `The start of the range of 65536 firewall marks reserved for health checks with via = "vip", and ` +
			"for the programs on a master that's also a real server. Each mark in use shows up as an IPVS service. " +
			"Change this if anything else on the host uses marks in that range. " +
			"It doesn't have to match between nodes.",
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
		help: "Moves a sticky client to another real server on its next connection if its current server has " +
			"weight 0. Set it to false to let sticky sessions finish on that server while new clients go elsewhere " +
			"(see docs/ipvs.md). It affects every service with `persistence`, whether the weight of 0 comes from the " +
			"config, `haldir weight`, `haldir drain` or `on_failure`.",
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
		"master": "this node has become master and holds the VIPs",
		"backup": "this node becomes a backup, including at startup",
		"fault":  "this node drops out of the election because a link, an address or a tracker has failed",
		"stop": "this node leaves the election because you stopped haldir, put the node into maintenance, or " +
			"reloaded a config without the virtual router",
		"any": "this node enters any of the states above, after that state's own hook. As in keepalived, a script " +
			"gets four extra arguments: the type, name, state and priority",
		"offered":   "this node starts offering the VIPs to your routers",
		"withdrawn": "this node withdraws the VIPs, or finds at startup that it can't offer them",
		"peer_lost": "redundancy is lost, meaning that no other node could take over",
		"peer_back": "redundancy is restored, meaning that another node could take over again",
		"verdict": "the verdict on the first line of `haldir status` changes, for example from `OK` to `Not " +
			"served`",
		"quorum_lost": "too few real servers are answering clients, even if a sorry server stands in for them. " +
			"Either the service is below its `quorum`, or its servers pass their checks but none answers at the VIP",
		"quorum_regained": "enough real servers are answering clients again",
		"real_down":       "one of the service's real servers goes down",
		"real_up":         "one of the service's real servers comes up",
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
			form:   "a command as a list, or a table with `command`, `url` or both",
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
			help: "The user that the hook scripts run as. Haldir refuses to run a script that anyone other than " +
				"root can modify.",
		},
		key{
			name:   "timeout",
			kind:   span{low: time.Second, high: 5 * time.Minute, zero: "no limit"},
			preset: `"10s"`,
			sample: `"30s"`,
			ptr:    ptrOf(func(n *config.Notify) *time.Duration { return &n.Timeout }),
			help:   "How long a hook script may run before haldir kills it and its child processes.",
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
		help: "The interface that carries the sync messages. Choose a network that only the nodes can reach, " +
			"because anyone who can send packets on it can forge connections. You can use a template.",
	},
	key{
		name:   "id",
		kind:   integer{1, 255},
		traits: mandatory,
		sample: "51",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.ID }),
		help: "Identifies this pair's sync messages. It must be the same on both nodes, and no other pair on that " +
			"network may use it.",
	},
	key{
		name:   "group",
		kind:   parsed[netip.Addr]{groupLegal, parseGroup},
		preset: `"224.0.0.81"`,
		sample: `"224.0.0.82"`,
		ptr:    ptrOf(func(s *config.ConnectionSync) *netip.Addr { return &s.Group }),
		form:   "an IPv4 multicast address",
		help:   "The multicast group that sync messages are sent to.",
	},
	key{
		name:   "port",
		kind:   integer{1, 65535},
		preset: "8848",
		sample: "8849",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint16 { return &s.Port }),
		help:   "The UDP port that sync messages are sent to.",
	},
	key{
		name:   "ttl",
		kind:   integer{1, 255},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.TTL }),
		help:   "The TTL of sync messages. The default keeps them on the local network.",
	},
	key{
		name:   "refresh",
		kind:   span{low: time.Second, high: 10 * time.Minute, step: time.Second},
		preset: `"10s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(s *config.ConnectionSync) *time.Duration { return &s.Refresh }),
		help: "How often the kernel sends an update about an active connection. The first message goes out as soon " +
			"as the connection is established.",
	},
	key{
		name:   "retries",
		kind:   integer{0, 3},
		preset: "1",
		sample: "2",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint8 { return &s.Retries }),
		help:   "How many times the kernel repeats each sync message before the next refresh, in case one gets lost.",
	},
	key{
		name:   "queue",
		kind:   integer{1, math.MaxInt32},
		traits: omitEmpty,
		sample: "65536",
		ptr:    ptrOf(func(s *config.ConnectionSync) *uint32 { return &s.Queue }),
		help: "How many sync messages can be waiting to be sent. Default: chosen by the kernel, based on the " +
			"amount of memory.",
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
		help: "How long IPVS remembers an established TCP connection that's idle. Raise it if your connections " +
			"stay quiet for longer than the kernel's default of 15 minutes.",
	},
	key{
		name:   "tcp_fin",
		kind:   kernelTimeout,
		preset: `"0s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(t *config.Timeouts) *time.Duration { return &t.TCPFin }),
		help:   "How long IPVS remembers a TCP connection after seeing a FIN. The kernel's default is 2 minutes.",
	},
	key{
		name:   "udp",
		kind:   kernelTimeout,
		preset: `"0s"`,
		sample: `"30s"`,
		ptr:    ptrOf(func(t *config.Timeouts) *time.Duration { return &t.UDP }),
		help:   "How long IPVS remembers a UDP client after its last packet. The kernel's default is 5 minutes.",
	},
)

var apiKeys = newSection("[api]",
	key{
		name:   "socket",
		kind:   parsed[string]{socketLegal, parseSocket},
		sample: `"/run/haldir/haldir.sock"`,
		ptr:    ptrOf(func(a *config.API) *string { return &a.Socket }),
		help: "The Unix socket through which `haldir status` and the other commands talk to the daemon. Default: " +
			"`haldir.sock` in the run directory, normally `/run/haldir`.",
	},
	key{
		name:   "group",
		kind:   name(),
		sample: `"monitoring"`,
		ptr:    ptrOf(func(a *config.API) *string { return &a.Group }),
		help: "Lets the members of this Unix group run read-only commands, such as `haldir status` and `haldir " +
			"events`. Default: none, so only root can run them.",
	},
	key{
		name:   "listen",
		kind:   parsed[netip.AddrPort]{apiListenLegal, parseAPIListen},
		sample: `"127.0.0.1:9512"`,
		ptr:    ptrOf(func(a *config.API) *netip.AddrPort { return &a.Listen }),
		help: "Starts an HTTP server on this address, with the status page at `/`, Prometheus metrics at " +
			"`/metrics` and the status as JSON at `/status`. Anyone who can reach the address can read all of these, " +
			"but can't change anything. Default: none.",
	},
	key{
		name:   "hosts",
		kind:   custom(hostNameLegal),
		traits: omitEmpty | addedLater,
		sample: `["lvs1.example.org"]`,
		with:   `listen = "127.0.0.1:9512"`,
		value:  valueOf(func(a *config.API) any { return a.Hosts }),
		form:   "a list of hostnames without ports",
		help: "Extra hostnames that browsers may use to reach the status page, for example through a reverse " +
			"proxy. You only need this if `listen` is a loopback address. In that case, the page and its JSON " +
			"normally only accept requests for an IP address, `localhost` or this node's own names, so that a " +
			"website can't read them through your browser. `/metrics` and `/master/NAME` accept any hostname.",
	},
)
