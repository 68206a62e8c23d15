package main

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

type arpFlags struct {
	ifname string
	watch  bool
	own    bool
	count  int
	wait   time.Duration
}

func newARP(s *settings) *cobra.Command {
	f := arpFlags{}
	cmd := &cobra.Command{
		Use:   "arp ADDRESS",
		Short: "Find the stations on this network that have the given address",
		Long: `Send ARP probes for an address, or neighbour solicitations for IPv6, and print every
station that answers. Machines in the configuration are shown with their names. The
probes do not change the MAC address that other machines use for this address. With
--own-address, the probes come from an address of this host, and the stations that
receive them learn the MAC address of this host.

Exit status 0: one station has the address. 1: none has it, or more than one.`,
		Example: "  haldir arp 192.0.2.100\n  haldir arp 2001:db8::100 -i eth0\n  haldir arp 192.0.2.100 --watch",
		RunE:    func(cmd *cobra.Command, args []string) error { return s.arp(cmd, args[0], f) },
	}
	cmd.Flags().StringVarP(&f.ifname, "interface", "i", "", "interface to probe (default: the one with the route to the address)")
	cmd.Flags().BoolVarP(&f.watch, "watch", "w", false, "keep probing and print changes until interrupted")
	cmd.Flags().BoolVar(&f.own, "own-address", false, "use an address of this host as source, for stations that ignore probes without one")
	cmd.Flags().IntVar(&f.count, "count", 3, "number of probes, spread over the timeout: 1 to 100")
	cmd.Flags().DurationVar(&f.wait, "timeout", time.Second, "how long to wait for answers: 10ms to 1m")
	return withFlags(cmd, s.addConfig, s.addSocket, s.addJSON)
}

// owners is the output of haldir arp: the stations that have the given address.
type owners struct {
	At        time.Time  `json:"at"`
	Address   netip.Addr `json:"address"`
	Interface string     `json:"interface"`
	// Here is set if this host has the address on the interface.
	Here    bool      `json:"here"`
	Answers []station `json:"answers"`
}

// station is a station that answered for the address.
type station struct {
	MAC  string `json:"mac"`
	Name string `json:"name,omitempty"`
	// Own is set if another interface of this host has answered.
	Own   bool             `json:"own,omitempty"`
	After api.Milliseconds `json:"after_ms"`
}

// count returns how many hosts have the address.
func (o owners) count() int {
	others := len(slicesx.Filter(o.Answers, func(a station) bool { return !a.Own }))
	if o.Here || others < len(o.Answers) {
		return others + 1
	}
	return others
}

// names lists the stations that have the address. The text changes when the address moves.
func (o owners) names() string {
	list := slicesx.Map(o.Answers, station.named)
	if o.Here {
		list = slices.Insert(list, 0, "this host")
	}
	return cmp.Or(strings.Join(list, " and "), "no station")
}

func (s station) named() string { return s.MAC + inParentheses(s.Name) }

func (s *settings) arp(cmd *cobra.Command, text string, f arpFlags) error {
	addr, err := netip.ParseAddr(text)
	if prefix, wrong := netip.ParsePrefix(text); wrong == nil {
		addr, err = prefix.Addr(), nil // as written in the configuration
	}
	switch {
	case err != nil:
		return usagef("%q is not an IP address", text)
	case f.count < 1 || f.count > 100:
		return usagef("--count %d: must be between 1 and 100", f.count)
	case f.wait < 10*time.Millisecond || f.wait > time.Minute:
		return usagef("--timeout %s: must be between 10ms and 1m", f.wait)
	}
	ifname := cmp.Or(f.ifname, addr.Zone())
	addr = addr.WithZone("").Unmap()
	ctx, stop := interruptible(cmd.Context())
	defer stop()
	in, _, err := s.readHost(ctx, cmd.Flags().Changed("config"), addr)
	if err != nil {
		return usage(err)
	}
	a := ownerQuery{directory: doctor.NewDirectory(in), question: arp.Question{Address: addr, Wait: f.wait, Count: f.count}}
	if a.question.Interface, err = segmentOf(in.Host, addr, ifname); err != nil {
		return usage(err)
	}
	if f.own {
		if a.question.From = ownAddress(in.Host, a.question.Interface, addr); !a.question.From.IsValid() {
			return usagef("%s has no address to use as source for %s", a.question.Interface, addr)
		}
	}
	if f.watch {
		return s.watchOwners(ctx, &a)
	}
	found, err := a.probe(ctx)
	if err != nil {
		return err
	}
	return s.print(found, renderOwners(found, s.paint()), found.count() == 1)
}

// segmentOf returns the interface on which to look for an address: the interface that the user named, or else the one
// whose network contains the address.
func segmentOf(h *facts.Host, addr netip.Addr, given string) (string, error) {
	if given != "" {
		if _, ok := h.Link(given); !ok {
			return "", fmt.Errorf("no interface is called %q", given)
		}
		return given, nil
	}
	// The kernel's route to an address of this host is local, and does not show the network. So first look for an
	// interface whose network contains the address.
	for _, a := range h.Addresses {
		link, _ := h.Link(a.Interface)
		if a.Prefix.Contains(addr) && !link.Loopback && !link.NoARP && !addr.IsLinkLocalUnicast() {
			return a.Interface, nil
		}
	}
	way, ok := h.Ways[addr]
	switch {
	case !ok || way.Local:
		return "", fmt.Errorf("cannot tell which interface leads to %s: use --interface", addr)
	case way.Gateway.IsValid():
		return "", fmt.Errorf("%s is behind router %s, not on a network of this host: run this on a host of its network, or use --interface", addr, way.Gateway)
	}
	return way.Interface, nil
}

// ownAddress returns an address of the interface to use as source. It never returns the address that is being probed.
func ownAddress(h *facts.Host, ifname string, wanted netip.Addr) netip.Addr {
	for _, a := range h.Addresses {
		own := a.Prefix.Addr()
		if a.Interface == ifname && own != wanted && own.Is4() == wanted.Is4() && own.IsLinkLocalUnicast() == wanted.IsLinkLocalUnicast() {
			return own
		}
	}
	return netip.Addr{}
}

// ownerQuery finds the stations that have the given address, and their names.
type ownerQuery struct {
	question  arp.Question
	directory *doctor.Directory
	named     sync.Once // runs findMachines
}

func (a *ownerQuery) probe(ctx context.Context) (owners, error) {
	var wait sync.WaitGroup
	wait.Go(func() { a.named.Do(func() { a.findMachines(ctx) }) })
	found := owners{At: time.Now(), Address: a.question.Address, Interface: a.question.Interface, Answers: []station{}}
	answers, err := arp.Ask(ctx, a.question)
	wait.Wait()
	found.Here = slices.ContainsFunc(addressesOf(found.Interface), func(p netip.Prefix) bool { return p.Addr().Unmap() == found.Address })
	for _, answer := range answers {
		found.Answers = append(found.Answers, station{answer.MAC.String(), a.directory.Name(answer.MAC), answer.Own, api.Of(answer.After)})
	}
	return found, err
}

// mostMachines limits how many machines findMachines looks for.
const mostMachines = 32

// findMachines looks up the MAC addresses of the machines in the configuration, so that answers can be
// shown with names.
func (a *ownerQuery) findMachines(ctx context.Context) {
	var wait sync.WaitGroup
	var mu sync.Mutex
	asked := 0
	for addr, name := range a.directory.Ask() {
		if addr == a.question.Address || asked == mostMachines {
			continue
		}
		asked++
		wait.Go(func() {
			answers, err := arp.Probe(ctx, a.question.Interface, addr, a.question.Wait)
			if err != nil || len(answers) != 1 {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			a.directory.Learn(answers[0].MAC, name)
		})
	}
	wait.Wait()
}

// watchOwners keeps probing and prints changes until it is interrupted.
func (s *settings) watchOwners(ctx context.Context, a *ownerQuery) error {
	last, conflict := "", false
	for ctx.Err() == nil {
		found, err := a.probe(ctx)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		conflict = conflict || found.count() > 1
		if found.names() == last {
			continue
		}
		if err := s.printItem(found, renderChange(found, last, s.paint())); err != nil {
			return err
		}
		last = found.names()
	}
	if conflict {
		return errors.New("more than one station had the address at the same time")
	}
	return nil
}

func renderChange(o owners, last string, p paint) string {
	line := fmt.Sprintf("%s  %s: %s%s", o.At.Format("15:04:05.000"), o.Address, o.names(), ifSet(", previously %s", last))
	if o.count() != 1 {
		line = p.bad(line)
	}
	return line + "\n"
}

// renderOwners formats the stations that have the given address.
func renderOwners(o owners, p paint) string {
	var b strings.Builder
	if o.Here {
		fmt.Fprintf(&b, "%s  this host has it on %s\n", o.Address, o.Interface)
	}
	for _, a := range o.Answers {
		fmt.Fprintf(&b, "%s  is at %s  %s  %s\n", o.Address, p.head(a.MAC), cmp.Or(a.Name, p.faint("unknown machine")), p.faint("after "+a.After.Duration().Round(10*time.Microsecond).String()))
	}
	switch n := o.count(); {
	case n == 0:
		fmt.Fprintf(&b, "%s\n", p.bad(fmt.Sprintf("no station on %s has %s", o.Interface, o.Address)))
	case n > 1:
		fmt.Fprintf(&b, "%s\n", p.bad(fmt.Sprintf("%d stations have %s", n, o.Address)))
	}
	return b.String()
}
