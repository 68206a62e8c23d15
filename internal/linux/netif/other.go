//go:build !linux

package netif

import (
	"context"
	"errors"
	"fmt"
	"net/netip"
)

var errOtherSystem = fmt.Errorf("network configuration requires Linux: %w", errors.ErrUnsupported)

// Links requires Linux.
func Links(context.Context) ([]Link, error) { return nil, errOtherSystem }

// KernelName returns ifname, because other systems have no alternative names.
func KernelName(ifname string) string { return ifname }

// IsDummy returns false, because other systems have no dummy interfaces.
func IsDummy(string) bool { return false }

// Watch requires Linux.
func Watch(context.Context, func(Event)) error { return errOtherSystem }

// WatchSysctl requires Linux.
func WatchSysctl(context.Context, string, func()) error { return errOtherSystem }

// WatchRouting requires Linux.
func WatchRouting(context.Context, func()) error { return errOtherSystem }

// ReadTunnel requires Linux.
func (RealServer) ReadTunnel(context.Context, string) (Tunnel, error) {
	return Tunnel{}, errOtherSystem
}

// EnsureTunnel requires Linux.
func (RealServer) EnsureTunnel(context.Context, string, int) error { return errOtherSystem }

// RestoreTunnel requires Linux.
func (RealServer) RestoreTunnel(context.Context, Tunnel, ...int) error { return errOtherSystem }

// DefaultRoutes requires Linux.
func DefaultRoutes(context.Context) ([]Route, error) { return nil, errOtherSystem }

// Connections requires Linux.
func (RealServer) Connections(context.Context) ([]Connection, error) { return nil, errOtherSystem }

// ReplyWays requires Linux.
func (RealServer) ReplyWays(context.Context, netip.Addr) ([]Route, error) { return nil, errOtherSystem }

// RouteTo requires Linux.
func RouteTo(context.Context, netip.Addr, netip.Addr) (Route, error) { return Route{}, errOtherSystem }

// These types lack the methods that change something. Those methods are never called, because each caller reads first
// and stops at the error.
type (
	host        struct{ addressKernel }
	kernelLinks struct{ virtualKernel }
	hostRouting struct{ routingKernel }
)

func hostKernel() addressKernel { return host{} }

func (host) read(context.Context) (addressTable, error)           { return addressTable{}, errOtherSystem }
func (kernelLinks) links(context.Context) ([]Link, error)         { return nil, errOtherSystem }
func (hostRouting) readRules(context.Context) ([]heldRule, error) { return nil, errOtherSystem }

func (hostRouting) readRoutes(context.Context, map[routeKey]bool) ([]heldRoute, error) {
	return nil, errOtherSystem
}

func lockRecord(string) (unlock func(), err error) { return nil, errOtherSystem }

// ruleTable has no rules on other systems.
type ruleTable[T Rule[T]] struct{}

func (ruleTable[T]) read(context.Context) (Rules[T], error) { return Rules[T]{}, errOtherSystem }
func (ruleTable[T]) set(context.Context, []T) error         { return errOtherSystem }

func allRedirects() (none redirectTables)     { return none }
func clampTable() (none ruleTable[Clamp])     { return none }
func silenceTable() (none ruleTable[Silence]) { return none }

// CanSilence requires Linux.
func (RealServer) CanSilence() (bool, error) { return false, errOtherSystem }

// GUEPorts requires Linux.
func (RealServer) GUEPorts(context.Context) ([]netip.AddrPort, error) { return nil, errOtherSystem }

// AddGUEPort requires Linux.
func (RealServer) AddGUEPort(context.Context, netip.AddrPort) error { return errOtherSystem }

// RemoveGUEPort requires Linux.
func (RealServer) RemoveGUEPort(context.Context, netip.AddrPort) error { return errOtherSystem }

// NewOutage requires Linux.
func NewOutage(context.Context, string) (Outage, error) { return Outage{}, errors.ErrUnsupported }

// Begin requires Linux.
func (o Outage) Begin() error { return errors.ErrUnsupported }

// End requires Linux.
func (o Outage) End() error { return errors.ErrUnsupported }
