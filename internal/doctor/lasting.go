package doctor

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/netif"
)

// A reboot undoes some commands. These comments follow them in a remedy, and say how their effect lasts.
const (
	keptByHaldir     = " # haldir also sets it at each start"
	keptBySysctlFile = " # and set it in /etc/sysctl.d"
	keptByNetwork    = " # and the same in the system's network configuration"
	keptByUnit       = " # systemctl enable haldir-realserver does that at each boot"
)

// setUpByHand reports whether another program has given this real server a virtual address. The command haldir
// realserver apply refuses such a host.
func (e *examination) setUpByHand() bool {
	return slices.ContainsFunc(e.Host.Addresses, func(a facts.Address) bool {
		return e.hides(a.Prefix.Addr()) && !addedByHaldir(a)
	})
}

// applyRealServer returns the remedy for a real server that lacks a part of its setup.
func (e *examination) applyRealServer() string {
	if e.setUpByHand() {
		return "complete the script or network configuration that sets up this server; " +
			"docs/reference/realserver.md has the commands"
	}
	return "haldir realserver apply" + keptByUnit
}

// setOnRealServer returns the remedy that sets kernel parameters of a real server, given as KEY=VALUE.
func (e *examination) setOnRealServer(settings string) string {
	if e.setUpByHand() {
		return "sysctl -w " + settings + keptBySysctlFile
	}
	return "haldir realserver apply, or sysctl -w " + settings + keptByUnit
}

// removeForGood returns the remedy for an address that the system adds at each boot.
func (e *examination) removeForGood(a facts.Address) string {
	return netif.HowToRemove(a.Address, e.Host.Addresses) + ", and remove it from the system's network configuration"
}
