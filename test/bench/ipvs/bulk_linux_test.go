package ipvsbench

import (
	"fmt"
	"net/netip"
	"strings"

	"github.com/haldir-lb/haldir/ipvsctl"
)

// bulk is the size of a table: the number of services, and of real servers in each.
type bulk struct{ services, servers int }

const bulkVIP = "192.0.2.100"

// servicePort returns the port of the i-th service.
func servicePort(i int) uint16 { return uint16(10000 + i) }

func (b bulk) key(i int) ipvsctl.ServiceKey {
	return ipvsctl.ServiceKey{
		Protocol: ipvsctl.TCP,
		Address:  netip.MustParseAddr(bulkVIP),
		Port:     servicePort(i),
	}
}

// complete reports whether a service in the kernel has all its real servers.
func (b bulk) complete(live ipvsctl.LiveService) bool { return len(live.Dests) == b.servers }

// server returns the address of the j-th real server of the i-th service.
func (b bulk) server(i, j int) string {
	const hostsPerNetwork = 250
	network := i / hostsPerNetwork
	host := i%hostsPerNetwork + 1
	return fmt.Sprintf("10.%d.%d.%d", j, network, host)
}

// weight returns the weight of a real server: special for the last one of the middle service,
// which the benchmarks change, and 10 for all others.
func (b bulk) weight(i, j, special int) int {
	middleService := i == b.services/2
	lastServer := j == b.servers-1
	if middleService && lastServer {
		return special
	}
	return 10
}

func (b bulk) haldirConfig(special int, load string) string {
	var t strings.Builder
	fmt.Fprintf(&t, `[[vrrp]]
name = "edge"
interface = "lan"
router_id = 51
priority = 150
interval = "1s"
addresses = ["%s/24"]
`, bulkVIP)
	for i := range b.services {
		fmt.Fprintf(&t, "\n[[service]]\nname = \"s%05d\"\nlisten = [\"%s:%d\"]\nscheduler = \"wrr\"\nload = %q\n",
			i, bulkVIP, servicePort(i), load)
		for j := range b.servers {
			fmt.Fprintf(&t, "[[service.real]]\naddress = %q\nweight = %d\n", b.server(i, j), b.weight(i, j, special))
		}
	}
	return t.String()
}

func (b bulk) keepalivedConfig(special int) string {
	var t strings.Builder
	for i := range b.services {
		port := servicePort(i)
		fmt.Fprintf(&t, "virtual_server %s %d {\n lb_algo wrr\n lb_kind DR\n protocol TCP\n", bulkVIP, port)
		for j := range b.servers {
			fmt.Fprintf(&t, " real_server %s %d {\n  weight %d\n }\n", b.server(i, j), port, b.weight(i, j, special))
		}
		t.WriteString("}\n")
	}
	return t.String()
}
