// Package vrrpsock sends and receives VRRP packets on Linux interfaces. It implements
// [vrrp.Network] with one raw socket for each interface and family, and sends many adverts with
// one system call.
package vrrpsock

import (
	"fmt"

	"github.com/haldir-lb/haldir/vrrp"
)

// Network gives access to the interfaces of this host, in the network namespace of the thread
// that calls Open. Pass it to vrrp.NewSpeaker.
type Network struct {
	// Deposit, if not nil, is called with the descriptor of each packet socket, so that another
	// process can keep a duplicate. Each duplicate lets this process end 10 to 20 ms earlier,
	// because the kernel then does not have to close the socket at exit.
	Deposit func(fd int)
}

// Open opens an IPv4 socket on an interface, which must exist, be up and have a carrier. It
// needs CAP_NET_RAW.
func (n Network) Open(ifname string) (vrrp.Port, error) { return n.open(ifname, vrrp.IPv4) }

// Open6 opens an IPv6 socket, under the same conditions.
func (n Network) Open6(ifname string) (vrrp.Port, error) { return n.open(ifname, vrrp.IPv6) }

// Timer returns a timer that uses the kernel's timerfd, because it is more punctual than a timer of the Go runtime.
func (Network) Timer() vrrp.Timer { return newTimer() }

func (n Network) open(ifname string, family vrrp.Family) (vrrp.Port, error) {
	p, err := open(ifname, family, n.Deposit)
	if err != nil {
		return nil, fmt.Errorf("opening a VRRP socket on %s: %w", ifname, err)
	}
	return p, nil
}
