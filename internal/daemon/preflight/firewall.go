package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// Firewall tests what a configuration would do to the connections through the firewall of this host.
type Firewall struct {
	// OriginalSysctl returns the number that a kernel parameter has when haldir does not set it.
	OriginalSysctl func(path string) (int, error)
}

// Needs returns what the connections of a configuration need to pass the firewall.
func (f Firewall) Needs(ctx context.Context, c *config.Config) desired.Firewall {
	in, tested := f.test(ctx, c)
	if !tested {
		return desired.Firewall{}
	}
	found := doctor.Inspect(in)
	return desired.Firewall{
		Exempt:        found.Exempt,
		ExemptTooBig:  found.ExemptTooBig,
		TracksIPVS:    found.TracksIPVS,
		NeedsTracking: found.NeedsTracking,
	}
}

// Stopped returns an error for each listener whose connections pass the firewall now, but not with the next
// configuration. It returns none if test packets do not show that.
func (f Firewall) Stopped(ctx context.Context, running, next *config.Config) config.Diagnostics {
	return stoppedListeners(running, next, func(c *config.Config) (all []doctor.Blocked, known bool) {
		in, tested := f.test(ctx, c)
		if !tested {
			return nil, false
		}
		return doctor.BlockedListeners(in), in.Segment.Untraced == ""
	})
}

// test sends the test packets of a configuration, unless there is no firewall. It assumes the value of
// net.ipv4.vs.conntrack that the host has without haldir.
func (f Firewall) test(ctx context.Context, c *config.Config) (in doctor.Input, tested bool) {
	servers := func() []netip.Addr { return doctor.ClientPortServers(c) }
	in = doctor.Input{Config: c, Host: facts.ReadClientPorts(ctx, nil, servers)}
	if in.Host.Sysctls == nil {
		return in, false
	}
	tracking, _ := f.OriginalSysctl(netif.IPVSConntrack) // the default is 0
	in.Host.Sysctls[netif.IPVSConntrack] = strconv.Itoa(tracking)
	in.Segment = facts.LookAtFirewall(ctx, doctor.ClientPortPackets(in))
	return in, true
}

// listener identifies a listener in both configurations.
type listener struct {
	protocol string
	at       netip.AddrPort
}

// stoppedListeners does the work of Firewall.Stopped. It calls test only if a forwarding mode or the use of source NAT
// changes.
func stoppedListeners(
	running, next *config.Config, test func(*config.Config) ([]doctor.Blocked, bool),
) (errs config.Diagnostics) {
	before := modes(running)
	after := modes(next)
	changes := hasSNAT(running) != hasSNAT(next)
	for l, mode := range after {
		if old := before[l]; old != "" && old != mode {
			changes = true
		}
	}
	if !changes {
		return nil
	}

	blockedNext, _ := test(next)
	if len(blockedNext) == 0 {
		return nil
	}
	blockedNow, known := test(running)
	if !known {
		return nil
	}

	for _, b := range blockedNow { // keep only the listeners that work now
		delete(before, listener{b.Protocol, b.Listen})
	}
	for _, b := range blockedNext {
		l := listener{b.Protocol, b.Listen}
		if _, works := before[l]; !works {
			continue
		}
		errs = append(errs, config.Diagnostic{
			File: next.Files[0],
			Path: fmt.Sprintf("service %q", b.Service),
			Message: fmt.Sprintf("this change would stop the service, because then %s%s",
				b.What, phrase.Remedy(b.Remedy)),
		})
	}
	return errs
}

// modes returns the forwarding mode of each listener.
func modes(c *config.Config) map[listener]forwarding.Mode {
	all := make(map[listener]forwarding.Mode)
	for _, s := range c.Services {
		for _, at := range s.Endpoints() {
			all[listener{s.Protocol, at}] = s.Forward
		}
	}
	return all
}

func hasSNAT(c *config.Config) bool { return slices.ContainsFunc(c.Services, config.Service.SNAT) }
