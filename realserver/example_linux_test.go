package realserver_test

import (
	"context"
	"fmt"
	"net/netip"

	"github.com/haldir-lb/haldir/realserver"
)

// sysctls is the kernel of this host, except that its parameters are in memory.
type sysctls struct {
	realserver.Kernel
	values map[string]string
}

func (s sysctls) ReadSysctl(path string) (string, error) { return s.values[path], nil }

// Verify the ARP settings of a real server. Apply would set them, and add the virtual
// address to the loopback interface.
func Example() {
	cluster := realserver.Cluster{Services: []realserver.Service{{
		Name:     "web",
		Protocol: "tcp",
		Forward:  "dr",
		Listen:   netip.MustParseAddrPort("192.0.2.100:80"),
		Real:     []netip.AddrPort{netip.MustParseAddrPort("192.0.2.11:0"), netip.MustParseAddrPort("192.0.2.12:0")},
	}}}
	host := realserver.Host{Addresses: []realserver.HostAddress{
		{Interface: "eth0", Address: netip.MustParseAddr("192.0.2.11")},
	}}
	state, err := realserver.Desired(cluster, host)
	if err != nil {
		fmt.Println(err)
		return
	}
	fmt.Println("needs", state.Addresses[0])

	kernel := sysctls{
		Kernel: realserver.HostKernel(),
		values: map[string]string{
			"net/ipv4/conf/all/arp_ignore":    "1",
			"net/ipv4/conf/all/arp_announce":  "0",
			"net/ipv4/conf/eth0/arp_ignore":   "1",
			"net/ipv4/conf/eth0/arp_announce": "2",
		},
	}
	runner := realserver.Runner{StateDir: "/run/example", Kernel: kernel}
	findings, err := runner.Verify(context.Background(), realserver.State{Sysctls: state.Sysctls})
	if err != nil {
		fmt.Println(err)
		return
	}
	for _, f := range findings {
		if !f.OK {
			fmt.Printf("%s is %s instead of %s (remedy: %s)\n", f.Item, f.Got, f.Want, f.Remedy)
		}
	}
	// Output:
	// needs 192.0.2.100/32 on lo
	// sysctl net/ipv4/conf/all/arp_announce is 0 instead of 2 (remedy: haldir realserver apply)
}
