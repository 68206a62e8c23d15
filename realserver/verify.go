package realserver

import (
	"context"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Finding is the actual state of one item.
type Finding struct {
	Item string `json:"item"` // "sysctl net/ipv4/conf/all/arp_ignore"
	Want string `json:"want"`
	Got  string `json:"got"`
	OK   bool   `json:"ok"`
	// Remedy is how to correct the item. It is empty if OK is true.
	Remedy string `json:"remedy,omitempty"`
	// Services lists the services that need the item. It is empty if the item should be absent.
	Services []string `json:"services,omitempty"`
}

// reapply is the remedy for an item that Apply sets.
const reapply = "haldir realserver apply"

// Values of Finding.Want and Finding.Got.
const (
	byUs            = "present, set by haldir"
	byOthers        = "present, set by somebody else"
	absent          = "absent"
	onlyThisHost    = "this host alone"
	inForce         = "in force"
	byLocalDirector = "present, held by the director of this host"
	noGateway       = "none"
)

// newFinding returns the Finding for an item that Apply sets. The Finding is OK if got equals want.
func newFinding(item, want, got string, services []string) Finding {
	if got == want {
		return Finding{Item: item, Want: want, Got: got, OK: true, Services: services}
	}
	return Finding{Item: item, Want: want, Got: got, Remedy: reapply, Services: services}
}

// Verify reads every item of state from the host and returns a Finding for each. It adds a Finding for each item that
// exists but should be absent. It returns an error if it cannot read an item.
func (r *Runner) Verify(ctx context.Context, state State) ([]Finding, error) {
	findings, err := collect(ctx, state, r.hostFindings, r.claimFindings, r.replyFindings)
	if err != nil {
		return nil, fmt.Errorf("verifying the real server: %w", err)
	}
	return findings, nil
}

// finder verifies items of one type.
type finder func(context.Context, State) ([]Finding, error)

// collect runs the finders in order and joins their findings. It stops at the first error.
func collect(ctx context.Context, state State, finders ...finder) ([]Finding, error) {
	var all []Finding
	for _, find := range finders {
		findings, err := find(ctx, state)
		if err != nil {
			return nil, err
		}
		all = append(all, findings...)
	}
	return all, nil
}

// unwatchedFindings checks what Keeper.Watch does not report: sysctls, ports and packet rules.
func (r *Runner) unwatchedFindings(ctx context.Context, state State) ([]Finding, error) {
	return collect(ctx, state, r.sysctlFindings, r.portFindings, r.usedRuleFindings)
}

// hostFindings checks everything that Apply sets.
func (r *Runner) hostFindings(ctx context.Context, state State) ([]Finding, error) {
	return collect(ctx, state, r.unwatchedFindings, r.linkFindings, r.unusedRuleFindings, r.addressFindings)
}

func (r *Runner) sysctlFindings(_ context.Context, state State) ([]Finding, error) {
	var all []Finding
	for _, s := range state.Sysctls {
		current, err := r.kernel().ReadSysctl(s.Path)
		if errors.Is(err, fs.ErrNotExist) {
			current = absent
		} else if err != nil {
			return nil, err
		}
		f := newFinding("sysctl "+s.Path, s.Value, current, s.Services)
		if s.Also != "" {
			f.Want += " or " + s.Also
			if current == s.Also {
				f.OK, f.Remedy = true, ""
			}
		}
		all = append(all, f)
	}
	return all, nil
}

func (r *Runner) addressFindings(ctx context.Context, state State) ([]Finding, error) {
	present, err := r.kernel().ReadAddresses(ctx)
	if err != nil {
		return nil, err
	}
	var all []Finding
	vips := map[netip.Addr]bool{}
	for _, want := range state.Addresses {
		vips[want.Prefix.Addr()] = true
		f := Finding{
			Item:     "address " + want.Address.String(),
			Want:     byUs,
			Got:      absent,
			Remedy:   reapply,
			Services: want.Services,
		}
		actual, exists := slicesx.Find(present, func(p netif.PresentAddress) bool {
			return p.Address == want.Address
		})
		switch {
		case exists && actual.Ours:
			f.Got = byUs
			f.OK = true
			f.Remedy = ""
		case exists:
			f.Got = byOthers
			f.Remedy = "stop the program that added it, then: " +
				netif.HowToRemove(want.Address, present) + " and " + reapply
		}
		all = append(all, f)
	}

	for _, p := range present {
		isWanted := slices.ContainsFunc(state.Addresses, func(a Address) bool {
			return a.Address == p.Address
		})
		isVIP := vips[p.Prefix.Addr()]
		unrelated := !p.Ours && !isVIP
		if isWanted || unrelated {
			continue
		}
		f := Finding{Item: "address " + p.Address.String(), Want: absent, Got: byOthers}
		switch {
		case p.Ours:
			f.Got, f.Remedy = byUs, reapply
		case byDirector(p) && state.Directs:
			f.Want = absent + ", or " + byLocalDirector
			f.Got = byLocalDirector
			f.OK = true
		case byDirector(p):
			f.Got = byUs
			f.Remedy = "this host answers ARP for an address that a director did not remove: run haldir cleanup"
		default:
			f.Remedy = "this host answers ARP for the VIP instead of the director; " +
				"stop the program that added it, then: " + netif.HowToRemove(p.Address, present)
		}
		all = append(all, f)
	}
	return all, nil
}

// portFindings checks that the ports receive GUE.
func (r *Runner) portFindings(ctx context.Context, state State) ([]Finding, error) {
	if len(state.Ports) == 0 {
		return nil, nil
	}
	open, err := r.kernel().GUEPorts(ctx)
	if err != nil {
		return nil, err
	}
	var all []Finding
	for _, p := range state.Ports {
		got := "not received"
		if slices.Contains(open, p.At) {
			got = "received"
		}
		item := "GUE at UDP " + p.At.String()
		all = append(all, newFinding(item, "received", got, p.Services))
	}
	return all, nil
}

// linkFindings checks the interfaces with VIPs, and the settings of tunnel devices. The kernel does not accept packets
// for a VIP on an interface that is down.
func (r *Runner) linkFindings(ctx context.Context, state State) ([]Finding, error) {
	needed := map[string]serviceSet{} // by interface
	for _, a := range state.Addresses {
		addNeed(needed, a.Interface, a.Services...)
	}
	var all []Finding
	vipInterfaces := append([]string{Loopback}, netif.TunnelDevices()...)
	for _, name := range vipInterfaces {
		if needed[name] == nil {
			continue
		}
		link, err := r.kernel().ReadTunnel(ctx, name)
		if err != nil {
			return nil, err
		}
		f := Finding{
			Item:     "interface " + name,
			Want:     "up",
			Got:      "up",
			OK:       true,
			Services: slices.Sorted(maps.Keys(needed[name])),
		}
		if !link.Up {
			f.Got = "down"
			f.OK = false
			f.Remedy = "ip link set " + name + " up"
		}
		if !link.Exists {
			f.Got, f.Remedy = absent, reapply
		}
		all = append(all, f)

		tunnel, isTunnel := slicesx.Find(state.Tunnels, func(t TunnelState) bool { return t.Name == name })
		if isTunnel && link.Exists {
			all = append(all, tunnelFindings(tunnel, link)...)
		}
	}
	return all, nil
}

// The IP protocol numbers of the packets inside a tunnel.
const (
	anyProtocol  = 0
	protocolIPv4 = 4
	protocolIPv6 = 41
)

var tunnelContents = map[uint8]string{anyProtocol: "IPv4 and IPv6", protocolIPv4: "IPv4", protocolIPv6: "IPv6"}

// tunnelFindings checks the settings of an existing tunnel device.
func tunnelFindings(want TunnelState, link netif.Tunnel) []Finding {
	var all []Finding
	if want.MTU != 0 {
		item := "MTU of interface " + want.Name
		f := newFinding(item, strconv.Itoa(want.MTU), strconv.Itoa(link.MTU), want.Services)
		all = append(all, f)
	}
	if want.Name == netif.DeviceIP6 {
		item := "contents of interface " + want.Name
		f := newFinding(item, tunnelContents[anyProtocol], tunnelContents[link.Inside], want.Services)
		all = append(all, f)
	}
	return all
}
