package ipvsbench

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// BenchmarkPacketCost counts the instructions that a master needs to forward a packet and a short connection. It needs
// the guest with the clock that counts instructions.
func BenchmarkPacketCost(b *testing.B) {
	scenes := []costScene{
		{name: "DR/IPv4", mode: forwarding.DR, addressPlan: plan4},
		{name: "NAT/IPv4", mode: forwarding.NAT, addressPlan: plan4},
		{name: "DR/IPv6", mode: forwarding.DR, addressPlan: plan6},
		{name: "NAT/IPv6", mode: forwarding.NAT, addressPlan: plan6},
		{name: "NAT/firewalld", mode: forwarding.NAT, addressPlan: plan4, firewalld: true},
	}
	programs := []struct {
		name  string
		start func(*costSite)
	}{
		{"ipvsadm", (*costSite).loadByHand},
		{"keepalived", (*costSite).startKeepalived},
		{"haldir", (*costSite).startHaldir},
	}
	for _, scene := range scenes {
		for _, program := range programs {
			b.Run(scene.name+"/"+program.name, func(b *testing.B) {
				s := newCostSite(b, scene)
				program.start(s)
				letRun(12 * time.Second) // the election and the announcements
				s.reportCost()
			})
		}
	}
}

// setUpNAT sets the kernel parameters that only haldir sets by itself.
func (s *costSite) setUpNAT() {
	if s.mode == forwarding.NAT {
		s.enable("net/ipv4/ip_forward")
	}
	if s.firewalld {
		s.enable("net/ipv4/vs/conntrack")
	}
}

// loadByHand sets up the addresses and the table, without a daemon or connection sync.
func (s *costSite) loadByHand() {
	s.setUpNAT()
	s.run("ip -batch -", fmt.Sprintf("address add %s dev eth0", s.service().Addr()))
	method := "--gatewaying"
	if s.mode == forwarding.NAT {
		method = "--masquerading"
	}
	table := fmt.Sprintf("-A -t %s -s wlc\n-a -t %[1]s -r %s %s", s.service(), s.server(), method)
	s.run("ipvsadm --restore", table)
}

const keepalivedCostConfig = `global_defs {
	vrrp_version 3
	lvs_sync_daemon eth1 inst web id 100
}
vrrp_instance web {
	interface eth0
	virtual_router_id 100
	priority 150
	virtual_ipaddress {
		%[1]s
	}
}
virtual_server %[1]s %[2]d {
	lb_algo wlc
	lb_kind %[3]s
	protocol TCP
	real_server %[4]s %[2]d {
		weight 1
	}
}
`

func (s *costSite) startKeepalived() {
	s.setUpNAT()
	kind := strings.ToUpper(string(s.mode))
	text := fmt.Sprintf(keepalivedCostConfig, s.service().Addr(), costPort, kind, s.server().Addr())
	path := filepath.Join(s.TempDir(), "keepalived.conf")
	testenv.Must(s, os.WriteFile(path, []byte(text), 0o600))
	args := testenv.KeepalivedArguments(testenv.KeepalivedVRRP, path)
	args = slices.DeleteFunc(args, func(a string) bool { return a == string(testenv.KeepalivedVRRP) }) // both processes
	s.director.Start(s.B, append([]string{"keepalived"}, args...)...)
}

// haldirCostConfig has the keys of the production recipes that affect the kernel.
const haldirCostConfig = `[[vrrp]]
name = "web"
interface = "eth0"
router_id = 100
priority = { lvs1 = 150, lvs2 = 100 }
addresses = ["%s", "%s dev eth1"]
linger = "30s"

[[service]]
name = "web"
listen = ["%s"]
forward = "%s"
scheduler = "wlc"
load = "always"
real = [{ address = "%s" }]

[connection_sync]
interface = "eth1"
id = 100
`

func (s *costSite) startHaldir() {
	vip := s.withLength(s.outer, "100")
	gateway := s.withLength(s.inner, "1")
	text := fmt.Sprintf(haldirCostConfig, vip, gateway, s.service(), s.mode, s.server().Addr())
	startHaldirWith(s.B, s.director, func(int) string { return text })
}
