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
	// repeats is set if an earlier chapter has the same keys, so the page only shows the intro.
	repeats bool
}

func chapterOf(s *section, title, intro string) chapter {
	return chapter{title: title, header: s.header, intro: intro, keys: s.keys}
}

const trackHeader = "[[vrrp.track]]"

func chapters() []chapter {
	beforeChecks := []chapter{
		chapterOf(vrrpKeys, "Virtual routers",
			"Each [[vrrp]] block defines a set of VIPs that fail over together, and the election that decides which "+
				"node holds them. A block can have IPv4 addresses, IPv6 addresses or both. Each family runs as a "+
				"separate virtual router, and the IPv6 one is called `NAME/ipv6`. See docs/vrrp.md."),
		{
			title:  "Trackers",
			header: trackHeader,
			keys:   trackerKeys(),
			intro: "A tracker ties a node's eligibility to something it depends on. While an unweighted tracker is " +
				"down, the node can't become master, and hands over if it already is. Each entry in `track` watches " +
				"one thing, which you choose with `check`, `process`, `interface`, `script`, `file`, `gateway` or " +
				"`service`. See docs/tracking.md.",
		},
		chapterOf(proxyKeys, "A proxy on every node",
			"[vrrp.proxy] declares that every node runs an interchangeable server, whose clients share no state through "+
				"it. You usually write it on one line, as in `proxy = "+proxyExample+"`. It adds trackers for the "+
				"server, and changes these defaults of the block and its sync group: `interval = \"100ms\"`, "+
				"`linger = \"30s\"`, `max_pause = \"2s\"`, `preempt = false` and `keep_if_all_down = true`. Anything "+
				"that you set yourself wins, and `haldir check` shows the result. See docs/tracking.md."),
		chapterOf(garpKeys, "Gratuitous ARP",
			"A new master announces its VIPs so that other hosts start sending traffic to it. It uses gratuitous "+
				"ARP for IPv4 and unsolicited neighbor advertisements for IPv6, and [vrrp.garp] controls the timing "+
				"of both."),
		chapterOf(moveKeys, "Cloud addresses",
			"Use [vrrp.move] for addresses that can only be moved through a cloud provider's API. You supply the "+
				"scripts that call the API. See docs/clouds.md."),
		chapterOf(vrrpNotifyKeys, "Virtual router notifications",
			"[vrrp.notify] runs scripts or calls webhooks when the virtual router changes state. A takeover never "+
				"waits for these hooks. They run one at a time, and if several are queued, haldir skips all but the "+
				"latest. See docs/notify.md."),
		chapterOf(syncGroupKeys, "Sync groups",
			"A [[sync_group]] block ties virtual routers together, so that the same node is always master of all of "+
				"them."),
		{
			title:   "Sync group notifications",
			header:  groupNotifyKeys.header,
			keys:    groupNotifyKeys.keys,
			repeats: true,
			intro: "[sync_group.notify] takes the same settings as [vrrp.notify], but runs the hooks once for the " +
				"whole group.",
		},
		chapterOf(anycastKeys, "Anycast",
			"An [[anycast]] block has no election. Instead, every healthy node offers the block's VIPs to your "+
				"routers at the same time. See docs/anycast.md."),
		chapterOf(anycastNotifyKeys, "Anycast notifications",
			"The hooks in [anycast.notify] work like those in [vrrp.notify]. Each node only reports its own state."),
		chapterOf(serviceKeys, "Services",
			"A [[service]] block has the master load-balance connections across one or more real servers, using "+
				"IPVS. See docs/ipvs.md."),
		chapterOf(realKeys, "Real servers",
			"Each [[service.real]] block adds a real server to the [[service]] that precedes it."),
	}
	afterChecks := []chapter{
		chapterOf(tunnelKeys, "Tunnels",
			`[service.tunnel] configures the tunnel for a service with forward = "tun".`),
		chapterOf(serviceNotifyKeys, "Service notifications",
			"The hooks in [service.notify] work like those in [vrrp.notify]. Both nodes run the health checks, so "+
				"expect each notification from both."),
		chapterOf(connectionSyncKeys, "Connection sync",
			"Add a [connection_sync] table to have the kernel copy IPVS connections between the nodes, so that they "+
				"survive a takeover."),
		chapterOf(ipvsKeys, "IPVS",
			"[ipvs] affects every IPVS service on the node, even those that haldir doesn't manage. When haldir "+
				"stops, it restores the kernel's previous value."),
		chapterOf(timeoutKeys, "IPVS timeouts",
			"The timeouts in [ipvs.timeouts] affect every IPVS service on the node. When haldir stops, it restores "+
				"the previous values."),
		chapterOf(apiKeys, "Status page and commands",
			"[api] controls who can read the status, and where."),
		chapterOf(nodeKeys, "Node name",
			"You only need [node] if this node's hostname differs from the name you gave it in `priority`."),
		chapterOf(marksKeys, "Firewall marks for health checks",
			"You only need [checks] if other software on the node uses the same firewall marks as haldir."),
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
			kind:   custom("a table of [service.check] settings, except `via` and the timing settings"),
			sample: `{ type = "http", port = 80, path = "/healthz" }`,
			help: "Runs a health check against a server on this node, and is up while the check passes. You must " +
				"set `port` if the check type uses one. The check goes to 127.0.0.1 unless you add an `address` to " +
				"probe another host. A \"ping\" check always needs an `address`.",
		},
		{
			name:   "process",
			kind:   custom("a process name, without a path"),
			sample: `"haproxy"`,
			help: "Tracks a process on this node by name, and is up while that process is running. " +
				"Haldir notices an exit immediately, unless you set `every` or run a kernel before Linux 5.3. " +
				"It then only looks at that interval, so a quick restart usually goes unnoticed.",
		},
		{
			name:   "arguments",
			kind:   custom("words separated by single spaces"),
			sample: `"-u bind"`,
			with:   process,
			help:   "Narrows a `process` tracker to processes whose command line contains these words.",
		},
		{
			name:   "at_least",
			kind:   integer{1, 100000},
			preset: "1",
			sample: "4",
			with:   process,
			help:   "How many matching processes must be running for a `process` tracker to be up.",
		},
		{
			name:   "interface",
			kind:   custom(interfaceLegal),
			sample: `"eth1"`,
			help: "Tracks a network interface, and is up while that interface is up and has a carrier. You don't " +
				"need this for the virtual router's own interface, which is always tracked. In a `gateway` tracker " +
				`with by = "arp", this setting instead names the interface to send the requests on.`,
		},
		{
			name:   "down_delay",
			kind:   delay,
			preset: `"0s"`,
			sample: `"500ms"`,
			with:   link,
			help: "How long the link must stay down before an `interface` tracker goes down. Set it to ride out " +
				"brief drops.",
		},
		{
			name:   "up_delay",
			kind:   delay,
			preset: `"0s"`,
			sample: `"2s"`,
			with:   link,
			help:   "How long the link must stay up before an `interface` tracker comes back up.",
		},
		{
			name:   "script",
			kind:   custom(commandForm),
			sample: `["/usr/local/bin/uplink"]`,
			help: "Runs a script. The tracker is up if the script exits with status 0. If it exceeds `timeout`, " +
				"haldir kills it and its child processes. Haldir refuses to run a script that anyone other than " +
				"root can modify.",
		},
		{
			name:   "user",
			kind:   name(),
			preset: `"nobody"`,
			sample: `"root"`,
			with:   program,
			help:   "The user that a `script` tracker runs as.",
		},
		{
			name:   "file",
			kind:   custom("an absolute path"),
			sample: `"/etc/haldir/ready"`,
			help:   "Tracks a file, and is up while that file exists. Use `up_when` to invert this.",
		},
		{
			name:   "up_when",
			kind:   oneOf(healthcheck.FileStates()),
			preset: `"present"`,
			sample: `"absent"`,
			with:   file,
			help:   "Whether a `file` tracker is up while its file is \"present\" or while it's \"absent\".",
		},
		{
			name:   "number",
			kind:   boolean{},
			preset: "false",
			with:   `file = "/run/haldir/shift"`,
			help: "Makes a `file` tracker read a number from -254 to 254 from its file and add it to the node's " +
				"priority. A value of -254 makes the node ineligible to be master. A missing or empty file counts as " +
				"0.",
		},
		{
			name:   "gateway",
			kind:   custom("an IPv4 or IPv6 address"),
			sample: `"192.0.2.254"`,
			help:   "Probes another host, such as your default gateway, and is up while that host responds.",
		},
		{
			name:   "by",
			kind:   oneOf{"ping", "arp"},
			preset: `"ping"`,
			sample: `"arp"`,
			with:   "gateway = \"192.0.2.254\"\ninterface = \"eth0\"",
			help: "How a `gateway` tracker probes its address. With \"arp\", you must also set `interface`, and " +
				"haldir uses neighbor discovery if the address is IPv6.",
		},
		{
			name:   "service",
			kind:   custom("the name of a [[service]]"),
			sample: `"web"`,
			help:   "Tracks one of your load-balanced services, and is up while that service has quorum.",
		},
		{
			name:   "below",
			kind:   oneOf{"quorum"},
			preset: `"quorum"`,
			with:   `service = "web"`,
			help: "The threshold below which a `service` tracker goes down. There's only one choice, so you can " +
				"leave it out.",
		},
		{
			name:   "weight",
			kind:   integer{-track.MaxWeight, track.MaxWeight},
			sample: "-60",
			with:   link,
			help: "Makes the tracker adjust the node's priority instead of taking the node out of the election. A " +
				"negative weight applies while the tracker is down, and a positive weight while it's up. The " +
				"adjusted priority stays between 2 and 254, and a priority of 255 is never adjusted. The weight " +
				"can't be 0.",
		},
		{
			name:   "leader",
			kind:   boolean{},
			preset: "false",
			with:   `check = { type = "http", port = 8008, path = "/primary" }`,
			help: "Marks a `check`, `script`, `file` or `process` tracker that should only be up on one node, such " +
				"as a test for the database primary. The other nodes then never hold the VIPs, and haldir doesn't " +
				"report that as a problem. A definite no, such as an HTTP 503, takes effect immediately instead of " +
				"waiting for `fall` failures. You can't combine it with `weight` or `keep_if_all_down`.",
		},
		{
			name:   "name",
			kind:   name(),
			sample: `"uplink"`,
			with:   program,
			help:   "Identifies the tracker in the status and in logs. Default: a description of what it tracks.",
		},
		{
			name:   "every",
			kind:   everySpan,
			sample: `"300ms"`,
			with:   server,
			help: "How often the tracker runs its check. You can't set this on an `interface` or `service` " +
				"tracker. Default: \"2s\" for `check` and `script`, and \"1s\" for the others.",
		},
		{
			name:   "timeout",
			kind:   timeoutSpan,
			sample: `"500ms"`,
			with:   server,
			help: "How long the tracker waits for its check to finish. The check doesn't run again until its " +
				"previous run has ended. Default: \"1s\", or `every` if that's shorter.",
		},
		{
			name:   "fall",
			kind:   integer{1, 100},
			sample: "5",
			with:   server,
			help: "How many consecutive failures it takes for the tracker to go down. Default: 1 for `file` and " +
				"`process`, and 3 for the others.",
		},
		{
			name:   "rise",
			kind:   integer{1, 100},
			sample: "5",
			with:   server,
			help: "How many consecutive successes it takes for the tracker to come back up. Default: 1 for `file` " +
				"and `process`, and 2 for the others.",
		},
	}
}
