package doctor

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/ipvsctl"
)

// continuityKinds lists the findings about connection sync and stateless services, which let connections survive a
// failover.
var continuityKinds = []Kind{
	{
		ID:          "sync-daemon",
		Severity:    Fault,
		Consequence: "the nodes do not synchronise their connections, which break at a failover",
	},
	{
		ID:       "sync-settings",
		Severity: Warning,
		Consequence: "connections are synchronised late, " +
			"or in a format that the other node does not read, so some break at a failover",
	},
	{
		ID:       "backup-only",
		Severity: Fault,
		Consequence: "IPVS balances nothing while the backup sync daemon runs: " +
			"clients of the master get no answer, or one from the master itself",
	},
	{
		ID:       "icmp-unscheduled",
		Severity: Fault,
		Consequence: "an error such as \"packet too big\" is lost on a director that does not know its connection, " +
			"so downloads hang",
	},
	{
		ID:       "sloppy-off",
		Severity: Fault,
		Consequence: "after a takeover this director drops packets of existing connections, " +
			"although it would choose the same real server",
	},
}

// continuityRules groups the checks for mistakes that would break connections in a takeover.
type continuityRules struct{ *examination }

func (e continuityRules) continuity() {
	if !e.active() {
		return
	}
	if e.Config.Sync != nil {
		e.syncDaemons()
		e.syncSettings()
	}
	e.sloppy()
}

// syncDaemons checks that the kernel runs both the master and the backup IPVS sync daemon, as set in [connection_sync].
func (e continuityRules) syncDaemons() {
	want := e.Config.Sync
	unknown := e.Host.SyncDaemons == nil
	notStarted := e.Status == nil && len(e.Host.SyncDaemons) == 0
	if unknown || notStarted {
		return
	}
	describe := func(ifname string, id uint8, group netip.Addr, port uint16) string {
		return fmt.Sprintf("interface %s, id %d, group %s, port %d", ifname, id, group, port)
	}
	configured := describe(want.Interface, want.ID, want.Group, want.Port)
	for _, role := range []ipvsctl.SyncRole{ipvsctl.SyncMaster, ipvsctl.SyncBackup} {
		state := "does not run"
		d, runs := slicesx.Find(e.Host.SyncDaemons, func(d ipvsctl.SyncDaemon) bool { return d.Role == role })
		if runs {
			d = d.Canonical()
			actual := describe(d.Interface, d.ID, d.Group, d.Port)
			if actual == configured {
				continue
			}
			state = "has " + actual
		}
		title := "the kernel does not synchronise connections as configured"
		evidence := fmt.Sprintf("the %s daemon %s; the configuration has %s", role, state, configured)
		remedy := fmt.Sprintf("ipvsadm --stop-daemon %s, then systemctl reload haldir, which starts it as configured",
			role)
		e.found("sync-daemon", title, evidence, remedy)
	}
}

// syncSettings checks that the net.ipv4.vs parameters for connection sync match [connection_sync].
func (e continuityRules) syncSettings() {
	want := e.Config.Sync
	for _, s := range ipvsctl.SyncSettings(want.Refresh, want.Retries, want.Queue) {
		if s.Name == "backup_only" {
			e.backupOnly()
			continue
		}
		raw, known := e.Host.Sysctls["net/ipv4/vs/"+s.Name]
		actual := strings.Join(strings.Fields(raw), " ")
		if !known || actual == s.Value {
			continue
		}
		path := "net.ipv4.vs." + s.Name
		value := s.Value
		if strings.Contains(value, " ") {
			value = strconv.Quote(value)
		}
		title := fmt.Sprintf("connection synchronisation differs from the configuration: %s is %s, not %s",
			s.Name, actual, s.Value)
		evidence := path + " = " + actual
		remedy := "sysctl -w " + path + "=" + value + keptByHaldir
		e.found("sync-settings", title, evidence, remedy)
	}
}

// backupOnly reports net.ipv4.vs.backup_only if it's on. It stops IPVS from balancing while the backup sync daemon
// runs, and haldir runs that daemon on the master too.
func (e continuityRules) backupOnly() {
	if v, ok := e.Host.Number("net/ipv4/vs/backup_only"); ok && v != 0 {
		title := "this director balances nothing while its backup sync daemon runs"
		evidence := fmt.Sprintf("net.ipv4.vs.backup_only = %d, and [connection_sync] is configured", v)
		remedy := "sysctl -w net.ipv4.vs.backup_only=0" + keptByHaldir
		e.found("backup-only", title, evidence, remedy)
	}
}

// sloppy checks the kernel parameters that stateless services need (sloppy_tcp, sloppy_sctp and schedule_icmp). They
// make IPVS schedule packets from connections that it hasn't seen before.
func (e continuityRules) sloppy() {
	stateless, exists := slicesx.Find(e.served, func(s config.Service) bool { return s.Stateless })
	if exists && e.ipvsSettingOff("schedule_icmp") {
		title := fmt.Sprintf(
			"service %s is stateless, but the kernel forwards ICMP errors only for connections that it knows",
			stateless.Name)
		evidence := "net.ipv4.vs.schedule_icmp = 0"
		remedy := "sysctl -w net.ipv4.vs.schedule_icmp=1" + keptByHaldir
		e.found("icmp-unscheduled", title, evidence, remedy)
	}
	for _, protocol := range []string{"tcp", "sctp"} {
		service, exists := slicesx.Find(e.served, func(s config.Service) bool {
			return s.Stateless && s.Protocol == protocol
		})
		path := "net.ipv4.vs.sloppy_" + protocol
		if exists && e.ipvsSettingOff("sloppy_"+protocol) {
			title := fmt.Sprintf(
				"service %s is stateless, but the kernel schedules only the first packet of a connection",
				service.Name)
			evidence := path + " = 0"
			remedy := "sysctl -w " + path + "=1" + keptByHaldir
			e.found("sloppy-off", title, evidence, remedy)
		}
	}
}
