package realserver

import (
	"context"
	"encoding/json"
	"fmt"
	"net/netip"
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/statefile"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// tunnelUndo is the record of the tunnel devices that we changed.
type tunnelUndo struct {
	Version int `json:"version"`
	// Boot identifies the boot of the kernel, because a reboot undoes everything.
	Boot string `json:"boot"`
	// Before holds the original state of each device, in the order in which Apply first needed them.
	Before []changedTunnel `json:"before"`
	// Ports are the UDP ports on which Apply has enabled GUE.
	Ports []netip.AddrPort `json:"ports,omitempty"`
}

func (u tunnelUndo) isEmpty() bool { return len(u.Before) == 0 && len(u.Ports) == 0 }

type changedTunnel struct {
	netif.Tunnel       // its previous state
	Ours         []int `json:"ours,omitempty"` // the MTUs that we set
}

const tunnelUndoVersion = 2

// setUpTunnels saves the state of the tunnel devices and sets them up.
func (r *Runner) setUpTunnels(ctx context.Context, state State) error {
	if len(state.Tunnels) == 0 && len(state.Ports) == 0 {
		return nil
	}
	undo, err := r.loadTunnels()
	if err != nil {
		return err
	}
	changed, err := r.recordTunnels(ctx, &undo, state)
	if err != nil {
		return err
	}
	if changed {
		if err := r.saveTunnels(undo); err != nil {
			return err
		}
	}

	for _, p := range state.Ports {
		if err := r.kernel().AddGUEPort(ctx, p.At); err != nil {
			return err
		}
	}
	for _, t := range state.Tunnels {
		if err := r.kernel().EnsureTunnel(ctx, t.Name, t.MTU); err != nil {
			return err
		}
	}
	return nil
}

// recordTunnels records the current state of each tunnel and port that is not yet in undo. It reports whether undo has
// changed. It never replaces the first recorded state.
func (r *Runner) recordTunnels(ctx context.Context, undo *tunnelUndo, state State) (changed bool, err error) {
	for _, t := range state.Tunnels {
		i := slices.IndexFunc(undo.Before, func(b changedTunnel) bool { return b.Name == t.Name })
		if i < 0 {
			current, err := r.kernel().ReadTunnel(ctx, t.Name)
			if err != nil {
				return false, err
			}
			i = len(undo.Before)
			undo.Before = append(undo.Before, changedTunnel{Tunnel: current})
			changed = true
		}
		recorded := &undo.Before[i]
		if t.MTU != 0 && !slices.Contains(recorded.Ours, t.MTU) {
			recorded.Ours = append(recorded.Ours, t.MTU)
			changed = true
		}
	}
	if len(state.Ports) == 0 {
		return changed, nil
	}
	open, err := r.kernel().GUEPorts(ctx)
	if err != nil {
		return false, err
	}
	for _, p := range state.Ports {
		recorded := slices.Contains(undo.Ports, p.At)
		alreadyOpen := slices.Contains(open, p.At)
		if !recorded && !alreadyOpen {
			undo.Ports = append(undo.Ports, p.At)
			changed = true
		}
	}
	return changed, nil
}

// restoreTunnels restores the tunnels that state does not need. It returns an error if another program has added
// addresses to such a device.
func (r *Runner) restoreTunnels(ctx context.Context, state State) error {
	undo, err := r.loadTunnels()
	if err != nil {
		return err
	}
	if undo.isEmpty() {
		return statefile.Remove(r.file(tunnelRecord)) // a crash may have left an unfinished file
	}
	present, err := r.kernel().ReadAddresses(ctx)
	if err != nil {
		return err
	}

	kept := tunnelUndo{Version: undo.Version, Boot: undo.Boot}
	// Undo the latest change first.
	for _, before := range slices.Backward(undo.Before) {
		needed := slices.ContainsFunc(state.Tunnels, func(t TunnelState) bool {
			return t.Name == before.Name
		})
		if needed {
			kept.Before = append(kept.Before, before)
		} else if err := r.restoreTunnel(ctx, before, present); err != nil {
			return err
		}
	}
	for _, port := range undo.Ports {
		needed := slices.ContainsFunc(state.Ports, func(p Port) bool { return p.At == port })
		if needed {
			kept.Ports = append(kept.Ports, port)
		} else if err := r.kernel().RemoveGUEPort(ctx, port); err != nil {
			return err
		}
	}

	if kept.isEmpty() {
		return statefile.Remove(r.file(tunnelRecord))
	}
	keptAll := len(kept.Before) == len(undo.Before) && len(kept.Ports) == len(undo.Ports)
	if keptAll {
		return nil
	}
	slices.Reverse(kept.Before) // back into the original order
	return r.saveTunnels(kept)
}

// restoreTunnel returns one device to its recorded state. The argument present lists the addresses of this host.
func (r *Runner) restoreTunnel(ctx context.Context, before changedTunnel, present []netif.PresentAddress) error {
	current, err := r.kernel().ReadTunnel(ctx, before.Name)
	if err != nil {
		return err
	}
	if current == before.Tunnel {
		return nil
	}
	for _, p := range present {
		goesDown := !before.Up && p.Interface == before.Name
		if goesDown && !netif.ByKernel(p.Address) {
			return fmt.Errorf("setting %s down: another program added %s to it%s", before.Name, p.Prefix,
				phrase.Remedyf("ip address del %s dev %s, or keep the device", p.Prefix, before.Name))
		}
	}
	if err := r.kernel().RestoreTunnel(ctx, before.Tunnel, before.Ours...); err != nil {
		return err
	}
	r.log().Info("tunnel restored", "interface", before.Name)
	return nil
}

// loadTunnels reads the undo record. The result is empty if there is no record, or if it is from an earlier boot.
func (r *Runner) loadTunnels() (tunnelUndo, error) {
	boot, err := r.kernel().ReadSysctl("kernel/random/boot_id")
	if err != nil {
		return tunnelUndo{}, err
	}
	empty := tunnelUndo{Version: tunnelUndoVersion, Boot: boot}
	name := r.file(tunnelRecord)
	undo := empty
	if err := statefile.Load(name, &undo); err != nil {
		return tunnelUndo{}, fmt.Errorf("reading the undo record: %w", err)
	}
	if undo.Version != tunnelUndoVersion {
		return tunnelUndo{}, &statefile.Damaged{
			Path: name,
			Err:  fmt.Errorf("version %d, want %d", undo.Version, tunnelUndoVersion),
		}
	}
	if undo.Boot != boot {
		return empty, nil
	}
	return undo, nil
}

func (r *Runner) saveTunnels(undo tunnelUndo) error {
	data, err := json.MarshalIndent(undo, "", "\t")
	if err == nil {
		data = append(data, '\n')
		err = statefile.Replace(r.file(tunnelRecord), data)
	}
	if err != nil {
		return fmt.Errorf("writing the undo record %s failed, so nothing was changed%s: %w",
			r.file(tunnelRecord), phrase.Remedyf("free space in %s, and make it writable for root", r.StateDir), err)
	}
	return nil
}
