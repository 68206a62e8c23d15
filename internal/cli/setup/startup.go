package setup

import (
	"cmp"
	"context"
	"fmt"
	"io/fs"
	"net/netip"
	"os"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/config/keepalived"
	"github.com/haldir-lb/haldir/internal/config/load"
	"github.com/haldir-lb/haldir/internal/forwarding"
	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/preflight"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Startup is what it takes to start a machine once it has its config. It only depends on that config and on the host,
// so it's the same for haldir init and haldir join.
type Startup struct {
	Firewall Opening
	// Problems are what haldir check --director would still find after the steps.
	Problems []string
	// NeedsOperator is set if the operator has to do something before haldir can start.
	NeedsOperator bool
	// Afterward has the steps that only the operator can do on a real server.
	Afterward []Step

	isNode, isServer bool   // whether it runs haldir, and whether it runs haldir-realserver
	mask             []Step // masks keepalived, if that's necessary
}

// ExamineNode reads this host's firewall, and tries the config's trackers. It changes nothing. chosen is from
// Plan.OpenPorts, if haldir init has just written the config.
func ExamineNode(ctx context.Context, cfg *config.Config, chosen api.Ports, segment preflight.Segment) (*Startup, error) {
	host, err := load.HostAddresses()
	if err != nil {
		return nil, err
	}
	servers := findServers(cfg, host, isServer)
	s := &Startup{isNode: true, mask: maskKeepalived(os.DirFS("/"), cfg.VIPs())}
	s.isServer = slices.ContainsFunc(servers, func(own ownServer) bool { return !own.service.NAT() })
	s.Firewall, err = readFirewall(ctx, func(o *Opening) { o.openNode(cfg, chosen); o.openServers(servers) })
	if err != nil {
		return nil, err
	}

	errs, warnings := preflight.Kernel(ctx, cfg)
	trackers, err := preflight.Trackers(ctx, cfg, false /* withPrograms */)
	s.Problems = slicesx.Map(slices.Concat(cfg.Warnings, errs, warnings, trackers), describe)
	s.NeedsOperator = len(errs) > 0 || len(s.mask) > 0
	for _, f := range segment.Findings() {
		switch {
		case !f.IsOfFirewall() || len(s.Firewall.traffic) == 0:
			s.Problems = append(s.Problems, f.Title+phrase.Remedy(f.Remedy))
		case len(s.Firewall.Manual) > 0:
			s.NeedsOperator = true
		}
	}
	return s, cmp.Or(err, ctx.Err())
}

// ExamineRealServer is like ExamineNode for a host that's only a real server.
func ExamineRealServer(ctx context.Context, cfg *config.Config) (*Startup, error) {
	host, err := load.HostAddresses()
	if err != nil {
		return nil, err
	}
	servers := findServers(cfg, host, isServer)
	if len(servers) == 0 { // it's going to be added to the pool in its network
		servers = findServers(cfg, host, netip.Prefix.Contains)
	}
	s := &Startup{isServer: true}
	s.Firewall, err = readFirewall(ctx, func(o *Opening) { o.openServers(servers) })
	for _, own := range servers {
		gateway, found := gatewayFor(cfg, own.Prefix.Addr())
		switch {
		case own.service.Forward == forwarding.NAT && found:
			s.Afterward = []Step{{"Send the replies through the master, and also save this gateway in the network " +
				"settings. It reroutes SSH too, so use a console or log in from a node:",
				[]string{"ip route replace default via " + gateway.Prefix.Addr().String()}}}
		case own.service.Forward == forwarding.TUN && len(s.Firewall.traffic) > 0:
			s.Afterward = []Step{{What: "Have the firewall accept the tunnel's packets from the nodes, " +
				"and your clients' ports on the tunnel device."}}
		}
	}
	return s, err
}

// readFirewall returns the commands that a function adds for this host's firewall.
func readFirewall(ctx context.Context, add func(*Opening)) (o Opening, err error) {
	known := make(map[firewall.Path][]firewall.Blocker)
	o.closing = func(path firewall.Path) []firewall.Blocker {
		if _, read := known[path]; !read && err == nil {
			known[path], err = firewall.Closing(ctx, path)
		}
		return known[path]
	}
	add(&o)
	if err != nil {
		return o, fmt.Errorf("reading the firewall: %w", err)
	}
	return o, nil
}

// maskKeepalived returns a step if keepalived's config has one of the VIPs. A keepalived that was only stopped would add
// it again at the next boot.
func maskKeepalived(root fs.FS, vips []netip.Addr) []Step {
	theirs, _ := keepalived.AddedAddresses(root) // haldir check --director reports a config that it can't read
	others := slicesx.Filter(theirs, func(addr netip.Addr) bool { return !slices.Contains(vips, addr) })
	if len(others) == len(theirs) {
		return nil
	}
	text := "Mask keepalived. Its config has this VIP too, so it would add it again at the next boot"
	if len(others) > 0 {
		text += fmt.Sprintf(". If you still need it for %s, remove the VIP from its config instead",
			phrase.List(slicesx.Map(others, netip.Addr.String), maxListed))
	}
	return []Step{{text + ":", []string{preflight.MaskKeepalived}}}
}

// Commands returns what haldir runs if the operator agrees: it opens ufw or firewalld, and starts the units.
func (s *Startup) Commands() []string { return slices.Concat(s.Firewall.Commands, s.enable()) }

func (s *Startup) enable() (commands []string) {
	if s.isServer {
		commands = append(commands, "systemctl enable --now haldir-realserver")
	}
	if s.isNode {
		commands = append(commands, "systemctl enable --now haldir")
	}
	return commands
}

// Steps returns what the operator does instead, in order.
func (s *Startup) Steps(site Site) []Step {
	steps := slices.Clone(s.mask)
	if rules := slices.Concat(s.Firewall.Commands, s.Firewall.Manual); len(rules) > 0 {
		steps = append(steps, Step{"Open the firewall for " + phrase.And(s.Firewall.traffic) + ". " +
			"Skip a port that you've already opened the way you want:", rules})
	}
	steps = append(steps, s.Firewall.OptionalSteps()...)
	start := Step{"Have haldir set up this real server, now and at every boot:", s.enable()}
	flags := site.flags()
	if flags != "" {
		start.Commands = nil
		if s.isServer {
			start.Commands = append(start.Commands, "haldir realserver apply"+flags)
		}
		if s.isNode {
			start.Commands = append(start.Commands, "haldir run"+flags)
		}
	}
	if s.isNode {
		start.What = "Check the host and start haldir:"
		start.Commands = slices.Insert(start.Commands, 0, "haldir check --director"+flags)
	}
	if flags != "" {
		start.What = "Start haldir by hand, since its systemd units lack the flags " + strings.TrimSpace(flags) + ":"
	}
	return slices.Concat(steps, []Step{start}, s.Afterward)
}
