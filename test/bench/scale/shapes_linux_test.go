package scalebench

import (
	"fmt"
	"net/netip"
	"strings"
)

// The nodes d1 and d2 and the real server rs share the network 10.1.0.0/16.
const (
	vip           = "10.1.0.100"
	serverAddress = "10.1.0.9"
	serverNetwork = "10.2.0.0/16" // rs answers on all these addresses
)

// shape is a kind of config that can have any size.
type shape struct {
	name   string
	size   int // the smaller one
	config func(n int) string
	// links is true if the nodes need n more interfaces, called v0 and so on.
	links bool
	// direct is true if rs is a real server with direct routing.
	direct bool
	// squareStatus is true if the status itself grows with the square of n, because its format lists all trackers of a
	// sync group for each member.
	squareStatus bool
}

// Settings as haldir init writes them. The benchmark changes the preempt_delay before each reload.
const (
	delay     = "preempt_delay = \"30s\"\n"
	linger    = delay + "linger = \"30s\"\n"
	proxy     = delay + "proxy = { ports = [80] }\n"
	trackEth0 = "track = [{ interface = \"eth0\" }]\n"
	connSync  = "[connection_sync]\ninterface = \"eth0\"\nid = 100\n"
)

var shapes = []shape{
	{name: "trackers", size: 50, config: func(n int) string {
		return web(proxy + list("track", n, func(i int) string {
			check := fmt.Sprintf(`{ type = "http", port = 80, path = "/%d" }`, i)
			return fmt.Sprintf(`{ check = %s, name = "t%d", every = "10s" }`, check, i)
		}))
	}},
	{name: "proxy-routers", size: 20, config: func(n int) string {
		return repeat(n, func(i int) string {
			return router(fmt.Sprint("r", i), "eth0", i+1, extraVIP(i)+"/16", proxy)
		})
	}},
	{name: "interfaces", size: 20, links: true, config: func(n int) string {
		return repeat(n, func(i int) string { return vlanRouter(i, "") })
	}},
	{name: "small-groups", size: 20, links: true, config: func(n int) string {
		return repeat(n, func(i int) string { return vlanRouter(i, trackEth0) }) +
			repeat(n/2, func(i int) string { return group(2*i, 2) })
	}},
	{name: "one-group", size: 20, links: true, config: func(n int) string {
		return repeat(n, func(i int) string { return vlanRouter(i, trackEth0) }) + group(0, n)
	}},
	{name: "firewall", size: 20, links: true, squareStatus: true, config: func(n int) string {
		tracksNext := func(i int) string {
			return vlanRouter(i, fmt.Sprintf("track = [{ interface = \"v%d\" }]\n", (i+1)%n))
		}
		return repeat(n, tracksNext) + group(0, n)
	}},
	{name: "also", size: 200, config: func(n int) string { return web(proxy + also(n)) }},
	{name: "routes", size: 500, config: func(n int) string {
		routes := list("routes", n, func(i int) string {
			return fmt.Sprintf(`"%s/32 via %s dev eth0 table 100"`, nth("172.16.0.0", i), serverAddress)
		})
		rules := list("rules", n/5, func(i int) string {
			return fmt.Sprintf(`"from %s lookup 100 priority %d"`, nth("172.20.0.0", i), 1000+i)
		})
		return web(proxy + routes + rules)
	}},
	{name: "shared-pool", size: 300, config: func(n int) string {
		return web(linger) + connSync + repeat(n, func(i int) string { return natService(i, vip, 0, 4, `type = "tcp"`) })
	}},
	{name: "one-pool", size: 300, config: func(n int) string {
		return web(linger) + connSync + natService(0, vip, 0, n, `type = "tcp"`)
	}},
	{name: "checks", size: 100, config: func(n int) string {
		return web(linger) + connSync + repeat(n, func(i int) string {
			return natService(i, vip, 3*i, 3, fmt.Sprintf(`type = "http", path = "/%d"`, i))
		})
	}},
	{name: "customers", size: 100, config: func(n int) string {
		return web(linger+also(n)) + connSync +
			repeat(n, func(i int) string { return natService(i, extraVIP(i), 0, 4, `type = "tcp"`) })
	}},
	{name: "dr-customers", size: 100, direct: true, config: func(n int) string {
		reals := fmt.Sprintf("real = [{ address = %q }]\n", serverAddress)
		return web(linger+also(n)) + connSync +
			repeat(n, func(i int) string { return service(i, extraVIP(i)+":80", "dr", `type = "tcp"`) + reals })
	}},
}

func router(name, ifname string, id int, address, settings string) string {
	return fmt.Sprintf("[[vrrp]]\nname = %q\ninterface = %q\nrouter_id = %d\npriority = { d1 = 200, d2 = 100 }\n"+
		"interval = \"1s\"\naddresses = [%q]\n%s", name, ifname, id, address, settings)
}

func web(settings string) string { return router("web", "eth0", 100, vip+"/16", settings) }

func vlanRouter(i int, settings string) string {
	name := fmt.Sprint("v", i)
	return router(name, name, 10, onVLAN(i, 1), delay+settings)
}

// group returns a sync group of n results of vlanRouter.
func group(first, n int) string {
	members := list("members", n, func(i int) string { return fmt.Sprintf(`"v%d"`, first+i) })
	return fmt.Sprintf("[[sync_group]]\nname = \"g%d\"\n%s", first, members)
}

func also(n int) string {
	return list("also", n, func(i int) string { return `"` + extraVIP(i) + `/32"` })
}

func service(i int, listen, forward, check string) string {
	return fmt.Sprintf("[[service]]\nname = \"s%d\"\nlisten = [%q]\nforward = %q\nload = \"always\"\n"+
		"check = { %s, port = 80, every = \"30s\" }\n", i, listen, forward, check)
}

// natService returns a service with n real servers in serverNetwork.
func natService(i int, address string, firstServer, n int, check string) string {
	reals := list("real", n, func(r int) string {
		return fmt.Sprintf("{ address = %q }", nth("10.2.0.0", firstServer+r))
	})
	return service(i, fmt.Sprintf("%s:%d", address, 1000+i), "nat", check) + reals
}

func extraVIP(i int) string { return nth("10.1.16.0", i) }

func onVLAN(i, host int) string { return fmt.Sprintf("10.8.%d.%d/24", i, host) }

// nth returns the i-th address after base that doesn't end with 0 or 255.
func nth(base string, i int) string {
	a := netip.MustParseAddr(base).As4()
	a[2] += byte(i / 254)
	a[3] = byte(1 + i%254)
	return netip.AddrFrom4(a).String()
}

func list(setting string, n int, item func(i int) string) string {
	return setting + " = [\n" + repeat(n, func(i int) string { return item(i) + ",\n" }) + "]\n"
}

func repeat(n int, text func(i int) string) string {
	var all strings.Builder
	for i := range n {
		all.WriteString(text(i))
	}
	return all.String()
}
