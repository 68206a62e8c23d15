package doctor

import (
	"fmt"
	"slices"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/doctor/facts"
	"github.com/haldir-lb/haldir/internal/linux/nftrace"
	"github.com/haldir-lb/haldir/internal/linux/rawip"
	"github.com/haldir-lb/haldir/internal/util/versions"
)

// A virtual MAC address makes a bridge promiscuous. If the br_netfilter module also passes bridged packets to the
// firewall, recent kernels then strip the conntrack entry from every packet that isn't addressed to the bridge's own
// MAC address. That makes multicast and all requests for the VIP invalid. It only starts when the node becomes master,
// and test packets don't cross the bridge, so the usual tests can't show it.

// vmacOnBridge is the kind of finding for that problem if it isn't certain. Otherwise, it's UnusableVMAC.
const vmacOnBridge = "firewall-bridge"

// strippingSince is the oldest kernel whose stable releases strip those entries. A distribution's older kernel may too.
const strippingSince = "5.15.0"

// addBridgedVMACs repeats each test of a client's first packet or of a message between nodes with an invalid packet, if
// real ones would be invalid on a master.
func (b *testBuilder) addBridgedVMACs() {
	for _, t := range slices.Clone(b.list) {
		if !b.turnsInvalid(t) {
			continue
		}
		invalid := t.packet
		invalid.Part = nftrace.Truncated
		if invalid.Protocol == rawip.TCP {
			invalid.Part = nftrace.End
		}
		b.list = append(b.list, test{
			id:            vmacOnBridge,
			packet:        invalid,
			conntrackFlaw: strippedByBridge,
			toOwnAddress:  t.toOwnAddress,
		})
	}
}

// turnsInvalid reports whether the real packets that t tests would be invalid on a master.
func (b *testBuilder) turnsInvalid(t test) bool {
	link, _ := b.Host.Link(t.packet.In)
	if link.Type != "bridge" || b.Host.Sysctls[facts.BridgeFilterPath(t.packet.Source.Addr().Is6())] != "1" {
		return false
	}
	hasVMAC := func(v config.VRRP) bool { return v.VMAC && v.Interface == link.Name }
	if t.id == "firewall-peers" {
		return t.packet.Destination.Addr().IsMulticast() && slices.ContainsFunc(b.routers, hasVMAC)
	}
	block, isVIP := b.blockOf(t.request.to.Addr())
	return isVIP && t.stage == stageOpening && !t.entrance.standsIn() && hasVMAC(block)
}

// reportBridgedVMAC adds a finding if a packet from addBridgedVMACs was dropped for being invalid, unless its port is
// closed anyway.
func (e *examination) reportBridgedVMAC(o outcome) {
	parameter := strings.ReplaceAll(facts.BridgeFilterPath(o.packet.Source.Addr().Is6()), "/", ".")
	mayBeOpen := o.secondTrace.Arrived() || o.secondTrace.BySource
	if !mayBeOpen || !o.exemptionHelps() {
		return
	}
	id, drops := vmacOnBridge, "may drop"
	order, known := versions.Compare(e.Host.Kernel, strippingSince)
	if known && order >= 0 && !o.packetTrace.BySource { // an earlier rule may accept certain addresses
		id, drops = UnusableVMAC, "drops"
	}
	if !e.firstTime(id, parameter+o.packet.In) {
		return
	}
	by, _ := o.packetTrace.Dropped()
	title := fmt.Sprintf("with vmac on the bridge %s, br_netfilter marks requests for the VIP and messages from the "+
		"other nodes as invalid, so the master's firewall %s them", o.packet.In, drops)
	evidence := parameter + " = 1, and " + by.String() + " drops an invalid test packet"
	remedy := "remove vmac. Or, if no containers or VMs need their bridged traffic filtered, run this on every node: " +
		"sysctl -w " + parameter + "=0" + keptBySysctlFile
	e.found(id, title, evidence, remedy)
}
