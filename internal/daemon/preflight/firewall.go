package preflight

import (
	"context"
	"fmt"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// Firewall tests what a reload does to the connections through the firewall of this host.
type Firewall struct {
	// OriginalSysctl returns the number that a kernel parameter has when haldir does not set it.
	OriginalSysctl func(path string) (int, error)
}

// Stopped returns an error for each listener whose connections pass the firewall now, but not with the next
// configuration. It returns none if test packets do not show that.
func (f Firewall) Stopped(ctx context.Context, running, next *config.Config) config.Diagnostics {
	tracking, _ := f.OriginalSysctl(netif.IPVSConntrack) // the default is 0
	test := func(c *config.Config) ([]doctor.Blocked, bool) { return blockedListeners(ctx, c, tracking) }
	return stoppedListeners(running, next, test)
}

// blockedListeners sends the test packets of a configuration, and returns the listeners that the firewall blocks. The
// argument tracking is the value of net.ipv4.vs.conntrack to assume. The result known is false if some packets were not
// traced.
func blockedListeners(ctx context.Context, c *config.Config, tracking int) (all []doctor.Blocked, known bool) {
	servers := func() []netip.Addr { return doctor.ClientPortServers(c) }
	in := doctor.Input{Config: c, Host: facts.ReadClientPorts(ctx, nil, servers)}
	if in.Host.Sysctls == nil {
		return nil, false
	}
	in.Host.Sysctls[netif.IPVSConntrack] = strconv.Itoa(tracking)
	in.Segment = facts.LookAtFirewall(ctx, doctor.ClientPortPackets(in))
	known = in.Segment.Untraced == ""
	return doctor.BlockedListeners(in), known
}

// keepTracking is the remedy if haldir would restore net.ipv4.vs.conntrack = 0, which it does at each stop too.
const keepTracking = "systemctl stop haldir && sysctl -w net.ipv4.vs.conntrack=1 && systemctl start haldir"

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
		if b.NeedsTracking && hasSNAT(running) {
			b.Remedy = keepTracking
		}
		errs = append(errs, config.Diagnostic{
			File:    next.Files[0],
			Path:    fmt.Sprintf("service %q", b.Service),
			Message: fmt.Sprintf("this change would stop the service, because then %s (remedy: %s)", b.What, b.Remedy),
		})
	}
	return errs
}

// modes returns the forwarding mode of each listener.
func modes(c *config.Config) map[listener]string {
	all := make(map[listener]string)
	for _, s := range c.Services {
		for _, at := range s.Endpoints() {
			all[listener{s.Protocol, at}] = s.Forward
		}
	}
	return all
}

func hasSNAT(c *config.Config) bool { return slices.ContainsFunc(c.Services, config.Service.SNAT) }
