package director

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/safetext"
)

// maxMachineOrders is the most real servers that one Machine request may override. There's a limit because the loop
// applies them all in one turn, and the other node has to learn of each revocation.
const maxMachineOrders = 500

// Machine implements api.Backend. It drains, undrains, disables or enables a host in every service that uses it as a
// real server. Unless forced, it refuses to leave a service without its quorum. The quorum is judged by the master's
// health checks, or by this node's if the master can't be asked.
func (b backend) Machine(ctx context.Context, order api.MachineOrder) (api.Machine, error) {
	takesOut := api.TakesOut(order.Action)
	if returns := api.TakesOut(api.RevokedBy(order.Action)); !takesOut && !returns {
		return api.Machine{}, api.Invalid("unknown action %q: drain, undrain, disable, enable", order.Action)
	}
	order.Reason = safetext.Line(order.Reason, api.MaxReason)
	b.d.drains.ordering.Lock()
	defer b.d.drains.ordering.Unlock()
	found, err := b.Members(ctx, api.MembersRequest{Addresses: order.Addresses, Here: true})
	servedElsewhere := slices.ContainsFunc(found.Members, func(m api.Member) bool { return !m.Master })
	// Only ask the other node if it's master of one of these services, so that a master never waits for its backup.
	if servedElsewhere && takesOut {
		found, err = b.Members(ctx, api.MembersRequest{Addresses: order.Addresses, Here: order.Here})
	}
	if err != nil {
		return api.Machine{}, err
	}

	var orders []api.Order
	var needing []string // the services that would lose their quorum
	for _, m := range found.Members {
		if next := order.For(m.Service, m.Real); !slices.Contains(orders, next) {
			orders = append(orders, next)
		}
		if len(orders) > maxMachineOrders {
			return api.Machine{}, api.Invalid("one command can change at most %d real servers%s",
				maxMachineOrders, phrase.Remedy("name fewer addresses, or each service"))
		}
		if m.Needed && takesOut {
			needing = append(needing, m.Service)
		}
	}
	if len(orders) == 0 {
		return api.Machine{}, api.Invalid("no listener uses %s", safetext.List(order.Addresses))
	}
	if len(needing) > 0 && !order.Force {
		return api.Machine{Servers: []api.Server{}, Refused: slices.Compact(needing)}, nil
	}
	servers, err := b.obey(ctx, orders)
	if err != nil {
		return api.Machine{}, fmt.Errorf("%s: %w", order.Action, err)
	}
	for i, s := range servers {
		servers[i].WasNeeded = slices.Contains(needing, s.Service)
	}
	return api.Machine{Servers: servers}, nil
}

// Members implements api.Backend. It returns the state of the selected real servers in their pools, asking the node
// that's master of each service unless request.Here is set.
func (b backend) Members(ctx context.Context, request api.MembersRequest) (api.Members, error) {
	request.Addresses = b.d.reloader.State().Config.ResolveReals(request.Service, request.Addresses...)
	return b.d.pairSync.MembersAtMasters(ctx, request)
}

// members returns the state of the selected real servers in this node's pools. It must run on the loop.
func (d *Director) members(request api.MembersRequest) ([]desired.Member, error) {
	selected, err := desired.Select(d.index.Config, request)
	if err != nil {
		return nil, err
	}
	in := d.poolInputs(time.Now())
	return in.Members(selected, d.host.desired.Table), nil
}

// poolInputs returns what the pools of the running config depend on. The result shares its maps with the loop.
func (d *Director) poolInputs(now time.Time) desired.Inputs {
	return desired.Inputs{
		Config:    d.index.Config,
		Roles:     d.roles.byName,
		Health:    d.health.verdicts,
		UpSince:   d.health.upSince,
		Newcomers: d.host.desired.Newcomers,
		Pools:     d.host.desired.Pools,
		Probes:    d.health.probes,
		Overrides: d.overrides.Active(),
		Now:       now,
	}
}
