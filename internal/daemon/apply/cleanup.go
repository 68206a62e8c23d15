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
	"github.com/haldir-lb/haldir/internal/secret"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

// CleanupPlan tells Cleanup which virtual routers to resign for and which systemd units to stop if all of this node's
// processes die. The director process keeps it in a file in the run directory.
type CleanupPlan struct {
	Routers []vrrp.RouterConfig `json:"routers"`
	Units   []string            `json:"units,omitempty"`
}

// UnitsTimeout limits how long a crashed node's VIPs stay on the host while its systemd units are being stopped.
const UnitsTimeout = 30 * time.Second

func planPath(runDir string) string { return filepath.Join(runDir, "will.json") }

// SavePlan writes the CleanupPlan to the run directory, without any HMAC keys. It removes the keys from the caller's
// routers too.
func SavePlan(runDir string, routers []vrrp.RouterConfig, units []string) error {
	for i := range routers {
		if routers[i].HMAC != nil {
			routers[i].HMAC = &vrrp.HMAC{Mode: vrrp.HMACReceive} // accepts signed adverts without a key
		}
	}
	return statefile.Save(planPath(runDir), CleanupPlan{Routers: routers, Units: units})
}

// Cleanup restores the host after all of a node's processes have died, following the CleanupPlan in runDir. It resigns
// with a priority 0 advert for each virtual router whose VIPs are still on the host, and calls stop with the systemd
// units that may only run on a master. Once a successor advertises and the units have stopped, or after a timeout, it
// removes the VIPs and restores the kernel parameters. The IPVS entries stay, because the next start adopts them.
//
// It's safe to call Cleanup at any time while no director process is running.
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

// stopUnits stops a crashed master's systemd units, waiting up to UnitsTimeout. Call it before removing the VIPs,
// because the units may need them until they've stopped.
func stopUnits(ctx context.Context, units []string, stop func(context.Context, []string) error) error {
	if len(units) == 0 {
		return nil
	}
	bounded, cancel := context.WithTimeout(ctx, UnitsTimeout)
	defer cancel()
	return stop(bounded, units)
}

// RemoveLeftovers stops a crashed node's systemd units and removes its VIPs, interfaces, routes and linger rules. The
// director process calls it at startup in case Cleanup hasn't run. If a unit doesn't stop, it logs the error and
// continues.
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

// Vanish makes a node that a drill has killed look like a crashed machine, by removing its VIPs without resigning. A
// host with forwarding enabled would pass packets for the VIPs on to the new master, so Vanish also adds blackhole
// routes for them. The next start removes those routes along with the other leftovers.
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

// removeLeftovers removes haldir's virtual interfaces, VIPs, routes and linger rules after a crash. It starts with the
// interfaces, because removing an interface also removes its addresses.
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
	// Unhide the VIPs only after their local routes are gone, or the host would answer ARP requests for them.
	_, hiddenErr := host.SetHidden(ctx, nil)
	return errors.Join(
		failed("virtual interfaces", linkErr, links.Err()),
		failed("addresses", addressErr, addresses.Err()),
		failed("routes", routingErr, routing.Err()),
		failed("rules of a linger", relayErr, hiddenErr),
	)
}

// removeOurAddresses removes all of haldir's VIPs from the host.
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

// restoreHost puts the kernel parameters and IPVS timeouts back to their original values. It's the last step of a stop
// or a cleanup, so it also deletes the CleanupPlan.
func restoreHost(ctx context.Context, runDir string, host Host) error {
	_, timeoutErr := setTimeouts(ctx, runDir, host.IPVS(), ipvsctl.Timeouts{})
	sysctlErr := host.RestoreSysctls()
	_, guardErr := host.GuardForwarding(ctx, nil) // only now that forwarding is off again
	planErr := statefile.Remove(planPath(runDir))
	return errors.Join(sysctlErr, guardErr, timeoutErr, planErr)
}

// resign sends a priority 0 advert for a virtual router, so that a backup takes over. It then waits up to
// vrrp.HandoverBound for the successor's advert. It isn't an error if none arrives.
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
	// Closing the port is what ends awaitSuccessor at the timeout.
	stop := context.AfterFunc(bounded, func() { _ = port.Close() })
	defer stop()
	heard := awaitSuccessor(port, router, source)
	log.Info("resigned for a crashed node", "router", router.Name, "successor_heard", heard)
	return nil
}

// awaitSuccessor waits until a host other than source advertises as the virtual router's master. It returns false if
// the port is closed or fails first.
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
