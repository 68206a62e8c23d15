package doctor

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
)

// machineKinds lists the findings about the machine's scheduling and clock, and about other software that undoes
// haldir's changes.
var machineKinds = []Kind{
	{
		ID:          "scheduler-late",
		Severity:    Warning,
		Consequence: "adverts are sent and processed late, so a backup may take over from a healthy master",
	},
	{
		ID:          "clock-unsynchronised",
		Severity:    Note,
		Consequence: "log times of the two nodes cannot be compared, and certificates may be checked against the wrong date",
	},
	{
		ID:          "networkd-drops",
		Severity:    Warning,
		Consequence: "when systemd-networkd restarts, packets take other routes until haldir has restored its own",
	},
	{
		ID:          "other-director",
		Severity:    Warning,
		Consequence: "two programs change the same addresses or the same IPVS table, and undo each other's changes",
	},
}

// machineRules groups the checks on this host's scheduling delays, clock and other network software.
type machineRules struct{ *examination }

// time reports scheduling delays of an advert interval or more, and a clock that isn't synchronized.
func (e machineRules) time() {
	if e.Segment == nil {
		return
	}
	shortest := time.Duration(0)
	for _, v := range e.routers {
		if shortest == 0 || v.Interval < shortest {
			shortest = v.Interval
		}
	}
	if late := e.Segment.Late; shortest > 0 && late >= shortest {
		title := "this machine delays processes by more than an advert interval"
		evidence := fmt.Sprintf("during a test of %s, a sleep of 1ms ended %s too late; adverts are due every %s",
			e.Segment.Listened, late.Round(100*time.Microsecond), shortest)
		remedy := "find out what uses the CPUs (top, or the steal time in vmstat 1), " +
			"give haldir real-time priority, or raise interval"
		e.found("scheduler-late", title, evidence, remedy)
	}
	unsynchronised := e.Segment.Clock != nil && !e.Segment.Clock.Synchronised
	hasRole := len(e.routers) > 0 || len(e.serverRoles) > 0
	if unsynchronised && hasRole {
		title := "the clock is not synchronised"
		evidence := "the kernel reports an unsynchronised clock (adjtimex: STA_UNSYNC)"
		remedy := "timedatectl set-ntp true, or run chrony or another NTP client"
		e.found("clock-unsynchronised", title, evidence, remedy)
	}
}

// systemdFalse lists the spellings of false in systemd settings.
var systemdFalse = []string{"no", "false", "0", "off"}

// managers reports systemd-networkd settings that would remove haldir's routes or rules. Network managers remove VIPs
// too, but that isn't reported, because haldir restores them before a client retransmits a lost packet.
func (e machineRules) managers() {
	m := e.Host.Managers
	keepsRoutes := slices.Contains(systemdFalse, strings.ToLower(m.ForeignRoutes))
	keepsRules := slices.Contains(systemdFalse, strings.ToLower(m.ForeignRules))
	for _, name := range e.interfaces() {
		managed := slices.Contains(m.Networkd, name)
		losesRouting := slices.ContainsFunc(e.routers, func(v config.VRRP) bool {
			dropsRoutes := len(v.Routes) > 0 && !keepsRoutes
			dropsRules := len(v.Rules) > 0 && !keepsRules
			return slices.Contains(v.Interfaces(), name) && (dropsRoutes || dropsRules)
		})
		if managed && losesRouting {
			title := fmt.Sprintf("systemd-networkd removes the routes and rules of virtual addresses on %s", name)
			evidence := fmt.Sprintf("networkd.conf has ManageForeignRoutes=%s and ManageForeignRoutingPolicyRules=%s",
				m.ForeignRoutes, m.ForeignRules)
			remedy := "set ManageForeignRoutes=no and ManageForeignRoutingPolicyRules=no " +
				"in [Network] of /etc/systemd/networkd.conf; they apply from the next start of systemd-networkd"
			e.found("networkd-drops", title, evidence, remedy)
		}
	}
}

// otherManagers reports other daemons on this node that manage VIPs or the IPVS table, such as keepalived.
func (e machineRules) otherManagers() {
	if len(e.blocks()) == 0 || len(e.Host.OtherManagers) == 0 {
		return
	}
	names := strings.Join(e.Host.OtherManagers, ", ")
	title := fmt.Sprintf("%s also runs on this director", names)
	evidence := "running in this network namespace: " + names
	remedy := fmt.Sprintf("remove the addresses and services of %[1]s from haldir's configuration; "+
		"or, when it no longer serves clients here: systemctl disable --now %[1]s", e.Host.OtherManagers[0])
	if e.keepalivedInCharge() {
		remedy = replaceKeepalived
	}
	e.found("other-director", title, evidence, remedy)
}

// keepalivedInCharge reports whether keepalived is running here and haldir isn't, as on a host that hasn't been
// migrated yet.
func (e *examination) keepalivedInCharge() bool {
	return e.Status == nil && slices.Contains(e.Host.OtherManagers, "keepalived")
}

// replaceKeepalived is the remedy for conflicts with a keepalived that haldir hasn't replaced yet.
const replaceKeepalived = "stopping keepalived on the master interrupts clients: " +
	"to replace it, follow docs/keepalived.md, which begins with the backup"
