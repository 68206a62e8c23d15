package cli

import (
	"cmp"
	"context"
	"errors"
	"net/netip"
	"slices"
	"sync"
	"time"

	"github.com/spf13/cobra"

	"github.com/haldir-lb/haldir/arp"
	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/cli/render"
	"github.com/haldir-lb/haldir/internal/doctor"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
)

// arpCommand is haldir arp.
type arpCommand struct {
	output
	hostFlags
	ifname string
	watch  bool
	own    bool // --own-address
	count  int
	wait   time.Duration
}

func newARP(out output) *cobra.Command {
	c := &arpCommand{output: out}
	cmd := &cobra.Command{
		Use:   "arp ADDRESS",
		Short: "Find out which hosts answer for an IP address",
		Long: `Find out which hosts on the local network answer for an IP address, using ARP probes or IPv6
neighbor solicitations. Hosts that are in the config are shown by name.

The probes don't affect which MAC address other hosts use for the address. If a host ignores
them, try --own-address, but note that hosts receiving those probes do learn this host's MAC
address.

Exit status:
  0  exactly one host has the address
  1  no host has it, or several do`,
		Example: `  haldir arp 192.0.2.100
  haldir arp 2001:db8::100 -i eth0
  haldir arp 192.0.2.100 --watch  # watch a VIP move`,
		RunE: func(cmd *cobra.Command, args []string) error { return c.run(cmd, args[0]) },
	}
	cmd.Flags().StringVarP(&c.ifname, "interface", "i", "",
		"`NAME` of the interface to probe on (default: the one that leads to the address)")
	cmd.Flags().BoolVarP(&c.watch, "watch", "w", false, "keep probing and print changes until Ctrl-C")
	cmd.Flags().BoolVar(&c.own, "own-address", false, "send the probes from one of this host's addresses")
	cmd.Flags().IntVar(&c.count, "count", 3, "number of probes to spread over the timeout, 1 to 100")
	cmd.Flags().DurationVar(&c.wait, "timeout", time.Second, "how long to wait for answers, 10ms to 1m")
	return withFlags(cmd, c.addConfig, c.addSocket, c.addJSON)
}

// parseAddress parses an address. It accepts a prefix length too, as written in the configuration.
func parseAddress(text string) (netip.Addr, error) {
	if prefix, err := netip.ParsePrefix(text); err == nil {
		return prefix.Addr(), nil
	}
	return netip.ParseAddr(text)
}

func (c *arpCommand) run(cmd *cobra.Command, text string) error {
	addr, err := parseAddress(text)
	switch {
	case err != nil:
		return usagef("%q is not an IP address", text)
	case c.count < 1 || c.count > 100:
		return usagef("--count %d: must be between 1 and 100", c.count)
	case c.wait < 10*time.Millisecond || c.wait > time.Minute:
		return usagef("--timeout %s: must be between 10ms and 1m", c.wait)
	}
	ifname := cmp.Or(c.ifname, addr.Zone())
	addr = addr.WithZone("").Unmap()

	ctx, stop := interruptible(cmd.Context())
	defer stop()
	in, _, err := c.readHost(ctx, cmd.Flags().Changed("config"), addr)
	if err != nil {
		return usage(err)
	}
	query := ownerQuery{
		directory: doctor.NewDirectory(in),
		question:  arp.Question{Address: addr, Wait: c.wait, Count: c.count},
	}
	query.question.Interface, err = segmentOf(in.Host, addr, ifname)
	if err != nil {
		return usage(err)
	}
	if c.own {
		query.question.From = ownAddress(in.Host, query.question.Interface, addr)
		if !query.question.From.IsValid() {
			return usagef("%s has no address to use as source for %s", query.question.Interface, addr)
		}
	}

	if c.watch {
		return c.watchOwners(ctx, &query)
	}
	found, err := query.probe(ctx)
	if err != nil {
		return err
	}
	success := found.Count() == 1
	return c.print(found, render.Owners(found, c.paint()), success)
}

// ownAddress returns an address of the interface to use as source. It never returns the address that is being probed.
func ownAddress(h *facts.Host, ifname string, wanted netip.Addr) netip.Addr {
	for _, a := range h.Addresses {
		own := a.Prefix.Addr()
		if a.Interface != ifname || own == wanted {
			continue
		}
		sameFamily := own.Is4() == wanted.Is4()
		sameScope := own.IsLinkLocalUnicast() == wanted.IsLinkLocalUnicast()
		if sameFamily && sameScope {
			return own
		}
	}
	return netip.Addr{}
}

// ownerQuery finds the hosts that have the given address, and their names.
type ownerQuery struct {
	question  arp.Question
	directory *doctor.Directory
	findOnce  sync.Once // runs findMachines
}

// probe asks once which hosts have the address. The first call also looks up the known machines, in parallel.
func (q *ownerQuery) probe(ctx context.Context) (render.Ownership, error) {
	var wait sync.WaitGroup
	wait.Go(func() {
		q.findOnce.Do(func() { q.findMachines(ctx) })
	})
	found := render.Ownership{
		At:        time.Now(),
		Address:   q.question.Address,
		Interface: q.question.Interface,
		Answers:   []render.Station{},
	}
	answers, err := arp.Ask(ctx, q.question) // an error is returned together with the answers so far
	wait.Wait()
	isAsked := func(p netip.Prefix) bool { return p.Addr().Unmap() == found.Address }
	found.Here = slices.ContainsFunc(addressesOf(found.Interface), isAsked)
	for _, answer := range answers {
		found.Answers = append(found.Answers, render.Station{
			MAC:   answer.MAC.String(),
			Name:  q.directory.Name(answer.MAC),
			Own:   answer.Own,
			After: api.MillisecondsOf(answer.After),
		})
	}
	return found, err
}

// maxMachines limits how many machines findMachines looks for.
const maxMachines = 32

// findMachines looks up the MAC addresses of the machines in the configuration, so that answers can be
// shown with names.
func (q *ownerQuery) findMachines(ctx context.Context) {
	var wait sync.WaitGroup
	var mu sync.Mutex
	asked := 0
	for addr, machine := range q.directory.Ask() {
		if addr == q.question.Address || asked == maxMachines {
			continue
		}
		asked++
		wait.Go(func() {
			answers, err := arp.Probe(ctx, q.question.Interface, addr, q.question.Wait)
			if err != nil || len(answers) != 1 {
				return
			}
			mu.Lock()
			defer mu.Unlock()
			q.directory.Learn(answers[0].MAC, machine)
		})
	}
	wait.Wait()
}

// watchOwners keeps probing and prints changes until it is interrupted.
func (c *arpCommand) watchOwners(ctx context.Context, q *ownerQuery) error {
	last := "" // the hosts that were printed last
	conflict := false
	for ctx.Err() == nil {
		found, err := q.probe(ctx)
		if ctx.Err() != nil {
			break
		}
		if err != nil {
			return err
		}
		if found.Count() > 1 {
			conflict = true
		}
		if found.Names() == last {
			continue
		}
		text := render.OwnerChange(found, last, c.paint())
		if err := c.printItem(found, text); err != nil {
			return err
		}
		last = found.Names()
	}
	if conflict {
		return errors.New("more than one host had the address at the same time")
	}
	return nil
}
