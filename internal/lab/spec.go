package lab

import (
	"fmt"
	"time"

	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Forwarding modes of a lab.
const (
	ForwardDR  = "dr"
	ForwardTUN = "tun"
	ForwardNAT = "nat"
	// ForwardSNAT leaves the real servers as they are, with the router as their gateway.
	ForwardSNAT = "snat"
	// ForwardNone means no services: the directors answer the client themselves. It needs no
	// ip_vs.
	ForwardNone = "none"
)

// Spec describes a lab. DefaultSpec returns one that works; ParseSpec reads one
// from TOML.
type Spec struct {
	Lab      Settings  `toml:"lab"`
	Client   Requests  `toml:"client"`
	Services []Service `toml:"service"`
	// Steps are the faults and repairs for Play, in order.
	Steps []Step `toml:"step"`
}

// Balances reports whether the lab does load balancing, and so has services and real servers.
func (s Spec) Balances() bool { return s.Lab.Forward != ForwardNone }

// Translates reports whether the replies of a forwarding mode return through the director, which can then map ports.
func Translates(forward string) bool { return forward == ForwardNAT || forward == ForwardSNAT }

// title names the cluster.
func (s Spec) title() string {
	if !s.Balances() {
		return fmt.Sprintf("Failover: %d nodes share a virtual IP (VIP)", s.Lab.Directors)
	}
	return fmt.Sprintf("Load balancing: %s and %s, with %s",
		phrase.Count(s.Lab.Directors, "node"), phrase.Count(s.Lab.RealServers, "real server"), modeNames[s.Lab.Forward])
}

// modeNames spells out the forwarding modes that balance.
var modeNames = map[string]string{
	ForwardDR:   "direct routing",
	ForwardTUN:  "IP tunneling",
	ForwardNAT:  "NAT",
	ForwardSNAT: "source NAT",
}

// Settings configures the cluster.
type Settings struct {
	Directors   int `toml:"directors"`    // 1..8
	RealServers int `toml:"real_servers"` // 1..32, none with ForwardNone
	// DirectorsServe makes each director a real server too, as in a two-node cluster. RealServers can then be 0.
	// DirectorsServe requires dr or tun.
	DirectorsServe bool   `toml:"directors_serve"`
	Forward        string `toml:"forward"` // dr, tun, nat, snat, none
	// PrivateReal puts the real servers into a private network that does not contain the VIP. A separate router carries
	// their replies. PrivateReal requires dr.
	PrivateReal bool `toml:"private_real"`
	// IPv6 adds IPv6 addresses, and a second set of services and client streams, whose names end in 6.
	IPv6 bool `toml:"ipv6"`
	// Interval between adverts: 10ms..40.95s, a multiple of 10ms.
	Interval time.Duration `toml:"interval"`
	Preempt  bool          `toml:"preempt"`
	// Linger is how long open connections may finish on the old master: 0..1m. It can't be set in TOML.
	Linger time.Duration `toml:"-"`
	// MaxPause is how long the master may freeze and keep its connections: 0..10s, less than Linger. It can't be set in
	// TOML.
	MaxPause time.Duration `toml:"-"`
	// CheckEvery is the time between two checks of a real server, and also the timeout of a check:
	// 100ms..1h. A server is down after CheckFall consecutive failures, and up again after
	// CheckRise consecutive successes: 1..100.
	CheckEvery time.Duration `toml:"check_every"`
	CheckFall  int           `toml:"check_fall"`
	CheckRise  int           `toml:"check_rise"`
	// CheckVIP sends the checks to the VIP, through the forwarding path.
	CheckVIP bool `toml:"check_vip"`
	// VMAC gives the VIPs the virtual MAC addresses that VRRP defines.
	VMAC bool `toml:"vmac"`
	// Extra is appended to the generated config.
	Extra string `toml:"extra"`
}

// Requests configures the client.
type Requests struct {
	UDP     int           `toml:"udp"`     // requests per second and family, 0..10000
	TCP     int           `toml:"tcp"`     // connections per second and family, 0..10000
	Timeout time.Duration `toml:"timeout"` // after which a request counts as lost: 10ms..1m
}

// Service is one balanced service on the lab's VIP.
type Service struct {
	Name      string `toml:"name"`
	Protocol  string `toml:"protocol"`  // udp, tcp
	Port      uint16 `toml:"port"`      // on the VIP
	RealPort  uint16 `toml:"real_port"` // default Port; different only with ForwardNAT or ForwardSNAT
	Scheduler string `toml:"scheduler"` // default rr
	// Stream makes the real servers send data continuously on each connection.
	Stream bool `toml:"stream"`
	// Extra holds lines that are added to the generated [[service]].
	Extra string `toml:"extra"`
}

// ServicePort is the port of the default services on the VIP. With NAT, MappedPort is their port on the real servers.
const (
	ServicePort = 8000
	MappedPort  = 9000
)

// DefaultSpec returns a lab with two directors, two real servers, a UDP and a TCP service, and 1000 UDP requests and 20
// connections a second. In an emulated test VM, a connection costs as much as ten requests.
func DefaultSpec(forward string) Spec {
	realPort := uint16(0)
	if Translates(forward) {
		realPort = MappedPort
	}
	s := Spec{
		Lab: Settings{
			Directors:   2,
			RealServers: 2,
			Forward:     forward,
			Interval:    100 * time.Millisecond,
			Preempt:     true,
			CheckEvery:  500 * time.Millisecond,
			CheckFall:   2,
			CheckRise:   2,
		},
		Client: Requests{UDP: 1000, TCP: 20, Timeout: time.Second},
		Services: []Service{
			{Name: "udp", Protocol: "udp", Port: ServicePort, RealPort: realPort},
			{Name: "tcp", Protocol: "tcp", Port: ServicePort, RealPort: realPort},
		},
	}
	if forward == ForwardNone {
		s.Lab.RealServers = 0
	}
	return s
}
