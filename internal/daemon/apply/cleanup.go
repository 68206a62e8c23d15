package apply

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"path/filepath"
	"slices"
	"sync"
	"time"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/secret"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// CleanupPlan lists the virtual routers to resign for if all processes of this node die, and the systemd units to stop.
// It is stored as a file in the run directory.
type CleanupPlan struct {
	Routers []vrrp.RouterConfig `json:"routers"`
	Units   []string            `json:"units,omitempty"`
}

// UnitsTimeout limits how long Cleanup keeps the addresses of a crashed node while its units stop.
const UnitsTimeout = 30 * time.Second

func planPath(runDir string) string { return filepath.Join(runDir, "will.json") }

// SavePlan writes the CleanupPlan.
func SavePlan(runDir string, routers []vrrp.RouterConfig, units []string) error {
	for i := range routers {
		if routers[i].HMAC != nil {
			routers[i].HMAC = &vrrp.HMAC{Mode: vrrp.HMACReceive} // accepts signed adverts without a key
		}
	}
	return statefile.Save(planPath(runDir), CleanupPlan{Routers: routers, Units: units})
}

// Cleanup cleans up after a node whose processes have died. For each virtual router whose addresses
// are still on the host, it resigns with priority 0. It also calls the function stop with the units that must run only
// on a master. It removes the addresses when a successor advertises and the units have stopped, or after a time limit.
// IPVS entries stay, because the next start adopts them. Cleanup is safe to call at any time while no director runs.
func Cleanup(
	ctx context.Context,
	runDir string,
	host Host,
	network vrrp.Network,
	stop func(context.Context, []string) error,
	log *slog.Logger,
) error {
	present, err := host.Addresses(ctx)
	if err != nil {
		return fmt.Errorf("reading the addresses of the host: %w", err)
	}
	isLeftover := func(a netip.Addr) bool {
		return slices.ContainsFunc(present, func(p netif.PresentAddress) bool {
			return p.Ours && p.Prefix.Addr() == a
		})
	}
	var plan CleanupPlan
	loadErr := statefile.Load(planPath(runDir), &plan) // the leftovers are removed even without a plan

	var resigning sync.WaitGroup
	for _, router := range plan.Routers {
		if slices.ContainsFunc(router.Addresses, isLeftover) {
			resigning.Go(func() {
				if err := resign(ctx, router, network, log); err != nil {
					log.Warn("cannot resign for a crashed node", "router", router.Name, "error", err)
				}
			})
		}
	}
	stopErr := stopUnits(ctx, plan.Units, stop)
	resigning.Wait()

	removeErr := removeLeftovers(ctx, host, log)
	restoreErr := restoreHost(ctx, runDir, host)
	return errors.Join(loadErr, stopErr, removeErr, restoreErr)
}

// stopUnits stops the units of a crashed master. They might need the master's addresses until they have stopped.
func stopUnits(ctx context.Context, units []string, stop func(context.Context, []string) error) error {
	if len(units) == 0 {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, UnitsTimeout)
	defer cancel()
	return stop(bounded, units)
}

// RemoveLeftovers removes what a crashed node left on the host, in case Cleanup has not run. If a unit does not stop,
// RemoveLeftovers logs the error and continues.
func RemoveLeftovers(
	ctx context.Context,
	runDir string,
	host Host,
	stop func(context.Context, []string) error,
	log *slog.Logger,
) error {
	var plan CleanupPlan
	loadErr := statefile.Load(planPath(runDir), &plan)
	stopErr := stopUnits(ctx, plan.Units, stop)
	if err := errors.Join(loadErr, stopErr); err != nil {
		log.Error("the addresses of a crashed node are removed, but its units may still run", "error", err)
	}
	return removeLeftovers(ctx, host, log)
}

// Vanish makes the host of a killed node as mute as a crashed one: it removes the addresses without resigning. A host
// that forwards would pass packets for them on to the new master, so a route drops those. The next start removes these
// routes with the other leftovers.
func Vanish(ctx context.Context, host Host) error {
	present, err := host.Addresses(ctx)
	if err != nil {
		return fmt.Errorf("reading the addresses of the host: %w", err)
	}
	if err := removeLeftovers(ctx, host, slog.New(slog.DiscardHandler)); err != nil {
		return err
	}
	var dropping netif.Routing
	for _, p := range present {
		address := p.Prefix.Addr()
		if p.Ours && address.IsGlobalUnicast() {
			alone := netip.PrefixFrom(address, address.BitLen())
			route := netif.VirtualRoute{Kind: netif.Blackhole, Destination: alone}
			dropping.Routes = slicesx.Include(dropping.Routes, route)
		}
	}
	result, err := host.SetRouting(ctx, dropping)
	return errors.Join(err, result.Err())
}

// removeLeftovers removes our links, addresses, routes and the rules of a linger after a crash. It starts with the
// links, because removing a link also removes its addresses.
func removeLeftovers(ctx context.Context, host Host, log *slog.Logger) error {
	failed := func(what string, errs ...error) error {
		if err := errors.Join(errs...); err != nil {
			return fmt.Errorf("removing leftover %s: %w", what, err)
		}
		return nil
	}
	links, linkErr := host.PrepareLinks(ctx, nil)
	for _, what := range links.Changed {
		log.Warn("removed leftovers of a crashed node", "virtual_interface", what)
	}

	addresses, addressErr := removeOurAddresses(ctx, host)
	for _, a := range addresses.Removed {
		log.Warn("removed leftovers of a crashed node", "address", a.String())
	}

	routing, routingErr := host.SetRouting(ctx, netif.Routing{})
	_, relayErr := host.SetRelays(ctx, nil)
	_, hiddenErr := host.SetHidden(ctx, nil) // after the local routes, for which the host would answer ARP requests
	return errors.Join(
		failed("virtual interfaces", linkErr, links.Err()),
		failed("addresses", addressErr, addresses.Err()),
		failed("routes", routingErr, routing.Err()),
		failed("rules of a linger", relayErr, hiddenErr),
	)
}

func removeOurAddresses(ctx context.Context, host Host) (netif.AddressResult, error) {
	change, err := host.ChangeAddresses(ctx, nil, nil, nil)
	if err != nil {
		return netif.AddressResult{}, err
	}
	if err := change.Remove(ctx); err != nil {
		return netif.AddressResult{}, err
	}
	return change.Finish(ctx)
}

// restoreHost restores the original kernel settings. It also deletes the CleanupPlan, which has been
// carried out by now.
func restoreHost(ctx context.Context, runDir string, host Host) error {
	_, timeoutErr := setTimeouts(ctx, runDir, host.IPVS(), ipvsctl.Timeouts{})
	sysctlErr := host.RestoreSysctls()
	planErr := statefile.Remove(planPath(runDir))
	return errors.Join(sysctlErr, timeoutErr, planErr)
}

// resign sends an advert with priority 0 for a virtual router, and waits for a successor.
func resign(ctx context.Context, router vrrp.RouterConfig, network vrrp.Network, log *slog.Logger) (err error) {
	if router.Authentication, err = secret.Resolve(router.Authentication); err != nil {
		return err
	}
	port, err := vrrp.Open(network, &router)
	if err != nil {
		return err
	}
	defer func() { _ = port.Close() }()

	var vrids vrrp.VRIDs
	vrids.Add(router.VRID)
	source, err := port.Source(vrrp.SourceRule{Virtual: router.Addresses, Peers: router.Peers})
	if err != nil {
		return err
	}
	if err := port.Listen(vrids); err != nil {
		return err
	}
	if err := vrrp.Resign(port, &router, source); err != nil {
		return err
	}

	bounded, cancel := context.WithTimeout(ctx, vrrp.HandoverBound(router.Interval))
	defer cancel()
	stop := context.AfterFunc(bounded, func() { _ = port.Close() })
	defer stop()
	heard := awaitSuccessor(port, router, source)
	log.Info("resigned for a crashed node", "router", router.Name, "successor_heard", heard)
	return nil
}

// awaitSuccessor waits until another router advertises. It returns false if the port is closed first.
func awaitSuccessor(port vrrp.Port, router vrrp.RouterConfig, source netip.Addr) bool {
	datagrams := vrrp.Datagrams(16)
	var advert vrrp.Packet
	for port.Wait() == nil {
		n, err := port.Receive(datagrams)
		if err != nil {
			return false
		}
		for _, d := range datagrams[:n] {
			if dropReason := advert.ParseFor(&router, &d); dropReason != 0 {
				continue // not a valid advert
			}
			fromMaster := advert.VRID == router.VRID && advert.Priority > 0
			if fromMaster && d.Source != source {
				return true
			}
		}
	}
	return false
}
