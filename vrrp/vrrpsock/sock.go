package vrrpsock

import (
	"fmt"

	"github.com/haldir-lb/haldir/vrrp"
)

// Network implements [vrrp.Network] for this host's interfaces, in the network namespace of the thread that calls Open.
// The zero value is ready to pass to [vrrp.NewSpeaker].
type Network struct {
	// Deposit, if not nil, is called with the descriptor of each packet socket, so that another process can keep a
	// duplicate. Each duplicate lets this process exit 10 to 20 ms sooner, because the kernel then doesn't have to
	// close the socket on exit.
	Deposit func(fd int)
}

// Open opens an IPv4 socket on an interface, which must exist, be up and have a carrier. It
// needs CAP_NET_RAW.
func (n Network) Open(ifname string) (vrrp.Port, error) { return n.open(ifname, vrrp.IPv4) }

// Open6 opens an IPv6 socket on an interface, with the same requirements as Open.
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
