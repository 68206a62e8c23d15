package load

import (
	"slices"
	"time"

	"github.com/haldir-lb/haldir/healthcheck"
	"github.com/haldir-lb/haldir/internal/track"
)

// This file has the chapters of the reference. Trackers and health checks have decoders of their own, so their keys are
// described here and in reference_checks_test.go. The tests in reference_test.go compare these descriptions with the
// decoders.

// chapter is the part of the reference about one table, or about some types of health check.
type chapter struct {
	title  string
	header string // of the table, as in a file
	intro  string
	keys   []key
	// types are the types of health check that the chapter is about. If it is empty, each key is described for all
	// types that accept it.
	types []string
}

func chapterOf(s *section, title, intro string) chapter {
	return chapter{title: title, header: s.header, intro: intro, keys: s.keys}
}

const trackHeader = "[[vrrp.track]]"

func chapters() []chapter {
	beforeChecks := []chapter{
		chapterOf(vrrpKeys, "Virtual routers",
			"Each [[vrrp]] block has addresses that move together between the nodes: IPv4, IPv6 or both. "+
				"Each family is a virtual router of its own; that of IPv6 is called NAME/ipv6. See docs/vrrp.md."),
		{
			title:  "Trackers",
			header: trackHeader,
			keys:   trackerKeys(),
			intro: "Each element of the list `track` watches one thing, and has one of the keys `check`, `process`, " +
				"`interface`, `script`, `file`, `gateway` and `service`. " +
				"While a tracker without a weight is down, the node is not eligible, and a master hands over. " +
				"See docs/tracking.md.",
		},
		chapterOf(garpKeys, "Announcements",
			"[vrrp.garp] sets how a new master announces the addresses: by gratuitous ARP, "+
				"and for IPv6 by unsolicited neighbour advertisements."),
		chapterOf(moveKeys, "Addresses in a cloud",
			"[vrrp.move] is for addresses that only the API of a cloud can move. See docs/clouds.md."),
		chapterOf(vrrpNotifyKeys, "Notifications of a virtual router",
			"[vrrp.notify] has programs and webhooks that run when the virtual router changes its state. "+
				"A takeover does not wait for them. "+
				"haldir runs one at a time, and skips all waiting ones but the last. See docs/notify.md."),
		chapterOf(syncGroupKeys, "Sync groups",
			"Each [[sync_group]] block names virtual routers that move together: one node is master of all of them."),
		chapterOf(groupNotifyKeys, "Notifications of a sync group",
			"[sync_group.notify] has the same hooks as [vrrp.notify], but they run once for the whole group."),
		chapterOf(anycastKeys, "Anycast",
			"Each [[anycast]] block has addresses that all healthy nodes offer to the routers at the same "+
				"time, without an election. See docs/anycast.md."),
		chapterOf(anycastNotifyKeys, "Notifications of anycast",
			"[anycast.notify] has programs and webhooks as in [vrrp.notify]. Each node reports only its own state."),
		chapterOf(serviceKeys, "Services",
			"Each [[service]] block makes the master balance connections with IPVS. "+
				"It needs at least one real server. See docs/ipvs.md."),
		chapterOf(realKeys, "Real servers", "Each [[service.real]] block adds a real server to the service above it."),
	}
	afterChecks := []chapter{
		chapterOf(tunnelKeys, "Tunnels", `[service.tunnel] sets how forward = "tun" encapsulates packets.`),
		chapterOf(serviceNotifyKeys, "Notifications of a service",
			"[service.notify] has programs and webhooks as in [vrrp.notify]. "+
				"Both nodes run the health checks, so both run these hooks."),
		chapterOf(connectionSyncKeys, "Connection synchronisation",
			"With a table [connection_sync], the kernel copies the connections of IPVS between the nodes, "+
				"so that they survive a takeover."),
		chapterOf(ipvsKeys, "IPVS",
			"[ipvs] applies to all IPVS services on the node, including those that haldir doesn't manage. "+
				"haldir restores the kernel's previous value when it stops."),
		chapterOf(timeoutKeys, "Timeouts of IPVS",
			"[ipvs.timeouts] applies to all IPVS services of the node. "+
				"haldir restores the previous values when it stops."),
		chapterOf(apiKeys, "Status page and commands", "[api] sets who can read the status."),
		chapterOf(nodeKeys, "The name of the node",
			"[node] is needed only if the host name is not the name in `priority`."),
		chapterOf(marksKeys, "Firewall marks of checks",
			"[checks] is needed only if another program uses the same firewall marks."),
	}
	return slices.Concat(beforeChecks, checkChapters(), afterChecks)
}

func trackerKeys() []key {
	const (
		server  = "check = { port = 80 }"
		program = `script = ["/usr/local/bin/uplink"]`
		file    = `file = "/etc/haldir/drain"`
		process = `process = "named"`
		link    = `interface = "eth1"`
	)
	delay := span{high: 255 * time.Second}
	return []key{
		{
			name:   "check",
			kind:   custom("a table with the keys of [service.check], except for via and the timing"),
			sample: `{ type = "http", port = 80, path = "/healthz" }`,
			help: "Up if a server on this machine passes a health check. The check needs a port. " +
				"With the additional key `address` it goes to another machine instead of 127.0.0.1.",
		},
		{
			name:   "process",
			kind:   custom("the name of a program, without its path"),
			sample: `"haproxy"`,
			help:   "Up if a process with this name runs on this machine.",
		},
		{
			name:   "arguments",
			kind:   custom("words, separated by single spaces"),
			sample: `"-u bind"`,
			with:   process,
			help:   "With `process`: counts only processes that have these words in their command line.",
		},
		{
			name:   "at_least",
			kind:   integer{1, 100000},
			preset: "1",
			sample: "4",
			with:   process,
			help:   "With `process`: how many such processes must run.",
		},
		{
			name:   "interface",
			kind:   custom(interfaceLegal),
			sample: `"eth1"`,
			help: "Up if this interface is up and has a carrier. The router's own interface is always tracked. " +
				"With `gateway` and by = \"arp\": the interface on which to ask.",
		},
		{
			name:   "down_delay",
			kind:   delay,
			preset: `"0s"`,
			sample: `"500ms"`,
			with:   link,
			help:   "With `interface`: how long the link must be down before the tracker is.",
		},
		{
			name:   "up_delay",
			kind:   delay,
			preset: `"0s"`,
			sample: `"2s"`,
			with:   link,
			help:   "With `interface`: how long the link must be up before the tracker is.",
		},
		{
			name:   "script",
			kind:   custom(commandForm),
			sample: `["/usr/local/bin/uplink"]`,
			help: "Up if this program exits with status 0. After the timeout it is killed with its children. " +
				"haldir refuses a program that anybody but root can change.",
		},
		{
			name:   "user",
			kind:   name(),
			preset: `"nobody"`,
			sample: `"root"`,
			with:   program,
			help:   "With `script`: the user that runs the program.",
		},
		{name: "file", kind: custom("an absolute path"), sample: `"/etc/haldir/ready"`, help: "Up if this file exists."},
		{
			name:   "up_when",
			kind:   oneOf(healthcheck.FileStates()),
			preset: `"present"`,
			sample: `"absent"`,
			with:   file,
			help:   "With `file`: whether the tracker is up while the file is present or absent.",
		},
		{
			name:   "number",
			kind:   boolean{},
			preset: "false",
			with:   `file = "/run/haldir/shift"`,
			help: "With `file`: whether the file has a number from -254 to 254, which is added to the priority. " +
				"-254 makes the node not eligible. A missing or empty file counts as 0.",
		},
		{
			name:   "gateway",
			kind:   custom("an IPv4 or IPv6 address"),
			sample: `"192.0.2.254"`,
			help:   "Up if this address answers.",
		},
		{
			name:   "by",
			kind:   oneOf{"ping", "arp"},
			preset: `"ping"`,
			sample: `"arp"`,
			with:   "gateway = \"192.0.2.254\"\ninterface = \"eth0\"",
			help:   "With `gateway`: how to ask. \"arp\" needs `interface`, and uses neighbour discovery for IPv6.",
		},
		{
			name:   "service",
			kind:   custom("the name of a [[service]]"),
			sample: `"web"`,
			help:   "Up if this service has its quorum.",
		},
		{
			name:   "below",
			kind:   oneOf{"quorum"},
			preset: `"quorum"`,
			with:   `service = "web"`,
			help:   "With `service`: the limit below which the tracker is down.",
		},
		{
			name:   "weight",
			kind:   integer{-track.MaxWeight, track.MaxWeight},
			sample: "-60",
			with:   link,
			help: "Makes the tracker change the priority, instead of keeping the node out of the election. " +
				"A negative weight counts while the tracker is down, a positive one while it is up. " +
				"The result stays within 2 to 254, and a priority of 255 never changes. Not 0.",
		},
		{
			name:   "leader",
			kind:   boolean{},
			preset: "false",
			with:   `check = { type = "http", port = 8008, path = "/primary" }`,
			help: "Whether a check, script, file or process is meant to be up on only one node, " +
				"such as the primary of a database. " +
				"The other nodes then never have the addresses, and that is no problem. " +
				"An answer such as 503 counts at once, without `fall`. Not with `weight` or keep_if_all_down.",
		},
		{
			name:   "name",
			kind:   name(),
			sample: `"uplink"`,
			with:   program,
			help:   "The name of the tracker in the status and the log. Default: what it tracks.",
		},
		{
			name:   "every",
			kind:   everySpan,
			sample: `"300ms"`,
			with:   server,
			help: "The time between two checks. Not with `interface` and `service`. " +
				"Default: \"2s\" for `check` and `script`, otherwise \"1s\".",
		},
		{
			name:   "timeout",
			kind:   timeoutSpan,
			sample: `"500ms"`,
			with:   server,
			help: "How long a check may take. The next one does not start before it has ended. " +
				"Default: \"1s\", or `every` if that is shorter.",
		},
		{
			name:   "fall",
			kind:   integer{1, 100},
			sample: "5",
			with:   server,
			help:   "How many failures in a row take the tracker down. Default: 3, but 1 for `file` and `process`.",
		},
		{
			name:   "rise",
			kind:   integer{1, 100},
			sample: "5",
			with:   server,
			help:   "How many successes in a row bring the tracker back. Default: 2, but 1 for `file` and `process`.",
		},
	}
}
