package director

import (
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/daemon/apply/applytest"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
)

// This file exports incidents for outputs_test.go, which needs the commands, and so cannot be in this package.

// Incident is something that happens to a healthy pair, of which lvs1 is master.
type Incident struct {
	Name       string
	LVS1, LVS2 Expected // zero for a node that no longer runs
	setup      setup
	happen     func(one, two *machine)
}

// Expected is the verdict of a node, with a part of its remedy.
type Expected struct {
	State        api.PairState
	Cause        api.Cause
	Node, Remedy string
}

// Outputs is what a node reports at one moment.
type Outputs struct {
	Status  api.Status
	Hook    []string // the environment of the last notification
	Systemd string
}

// Play returns the outputs of the nodes that still run, once the incident has lasted.
func (i Incident) Play(t *testing.T) map[string]Outputs {
	all := make(map[string]Outputs)
	synctest.Test(t, func(t *testing.T) {
		s := startSite(t, append(setup{withVerdict}, i.setup...), discardLog())
		settle(5 * time.Second)
		i.happen(s.machines[0], s.machines[1])
		settle(time.Minute)
		for _, m := range s.machines {
			if m.stopped.Load() {
				continue
			}
			o := Outputs{Status: m.status(), Systemd: m.node.verdict.Load().(string)}
			locked(&m.chat.mu, func() { o.Hook = m.chat.last })
			all[m.name] = o
		}
	})
	return all
}

// seenByBoth returns an incident for which both nodes have the same verdict.
func seenByBoth(name string, s setup, want Expected, happen func(one, two *machine)) Incident {
	return Incident{Name: name, LVS1: want, LVS2: want, setup: s, happen: happen}
}

func lostBackup(cause api.Cause, remedy string) Expected {
	return Expected{api.PairNotRedundant, cause, "lvs2", remedy}
}

func failedMaster(cause api.Cause, remedy string) Expected {
	return Expected{api.PairNotServed, cause, "lvs1", remedy}
}

func (m *machine) dropAdverts() {
	blocked := speaker.Blocked{Router: "edge", In: true}
	testenv.Must(m.site, m.node.atSpeaker.Send(speaker.KindBlocked, "edge", blocked))
}

var proxies = setup{withTracker, withKeep}

// Incidents has at least one incident for each cause.
var Incidents = []Incident{
	seenByBoth("a maintenance", proxies, lostBackup(api.CauseMaintenance, "maintenance off"),
		func(_, two *machine) { two.setMaintenance(true) }),
	seenByBoth("a dead proxy", proxies, lostBackup(api.CauseTracker, "port 80 on lvs2"),
		func(_, two *machine) { two.serverDead.Store(true) }),
	seenByBoth("a dead proxy behind a firewall", proxies, lostBackup(api.CauseTracker, "port 80 on lvs2"),
		func(_, two *machine) {
			two.dropAdverts()
			two.serverDead.Store(true)
		}),
	seenByBoth("a start without a result", setup{withTracker}, lostBackup(api.CauseStarting, ""),
		func(_, two *machine) {
			two.trackerBlind.Store(true)
			two.powerOff()
			two.state = two.site.TempDir()
			two.start()
		}),
	seenByBoth("a backup without backends", setup{withProxy}, lostBackup(api.CauseAnswers, "log on lvs2"),
		func(_, two *machine) {
			two.backendDead.Store(true)
			settle(30 * time.Second)
		}),
	seenByBoth("a master without backends", setup{withProxy}, failedMaster(api.CauseAnswers, "failover on lvs1"),
		func(one, _ *machine) {
			one.backendDead.Store(true)
			settle(30 * time.Second)
		}),
	seenByBoth("a closed backup", proxies, lostBackup(api.CauseFirewall, "ports on lvs2"),
		func(_, two *machine) { two.portClosed.Store(true) }),
	seenByBoth("a closed master", proxies, failedMaster(api.CauseTraffic, "failover on lvs1"),
		func(one, two *machine) { // it would hand over if the move weren't forced
			one.portClosed.Store(true)
			settle(20 * time.Second)
			_, _ = two.node.director.backend.Failover(two.site.Context(), api.FailoverRequest{Force: true})
		}),
	seenByBoth("dead real servers", setup{withPool}, failedMaster(api.CauseRealServers, "fix the real servers"),
		func(one, two *machine) {
			one.poolEmpty.Store(true)
			two.poolEmpty.Store(true)
		}),
	seenByBoth("no leader", setup{withLeader}, failedMaster(api.CauseLeader, "has no leader"),
		func(one, _ *machine) {
			elsewhere := new(machine)
			elsewhere.stallEnds.Store(new(time.Now()))
			one.site.leader.Store(elsewhere)
		}),
	seenByBoth("a broken unit", setup{withUnits}, lostBackup(api.CauseResource, "systemctl status"),
		func(one, _ *machine) {
			systemd := one.site.systemd
			locked(&systemd.mu, func() { systemd.broken["lvs2"] = true })
			one.failover()
		}),
	seenByBoth("a full conntrack table", proxies, Expected{api.PairDiffers, api.CauseHost, "lvs2", "nf_conntrack_max"},
		func(_, two *machine) { two.node.onLoop(func() { two.node.director.clients.conntrack.Full = true }) }),
	{
		Name:   "a power cut",
		LVS1:   lostBackup(api.CauseSilent, "lvs2 is up"),
		happen: func(_, two *machine) { two.powerOff() },
	},
	{
		Name: "a stop",
		LVS1: lostBackup(api.CauseStopped, "start haldir on lvs2"),
		happen: func(_, two *machine) {
			testenv.Must(two.site, two.node.stopDirector())
			two.powerOff()
		},
	},
	{
		Name:   "a pulled cable",
		LVS1:   lostBackup(api.CauseSilent, "reachable"),
		LVS2:   Expected{api.PairCutOff, api.CauseNetwork, "lvs2", "cable"},
		happen: func(_, two *machine) { two.setLink(netif.LinkDown) },
	},
	{
		Name:  "a closed backup without messages",
		LVS1:  lostBackup(api.CauseSilent, "firewalls"),
		LVS2:  lostBackup(api.CauseFirewall, "ports on lvs2"),
		setup: proxies,
		happen: func(_, two *machine) {
			two.site.loseMessages(true)
			two.portClosed.Store(true)
		},
	},
	{
		Name: "different files",
		LVS1: Expected{api.PairDiffers, api.CauseConfiguration, "lvs2", "the same config"},
		LVS2: Expected{api.PairDiffers, api.CauseConfiguration, "lvs1", "the same config"},
		happen: func(_, two *machine) {
			two.node.writeConfig(setup{withVerdict, withDelay}.text())
			_, err := two.node.director.backend.Reconfigure(two.site.Context(), api.ReconfigureRequest{})
			testenv.Must(two.site, err)
		},
	},
	{
		Name:   "lost adverts",
		LVS1:   Expected{api.PairTwoMasters, api.CauseSplitBrain, "lvs2", "drops VRRP"},
		LVS2:   Expected{api.PairTwoMasters, api.CauseSplitBrain, "lvs1", "drops VRRP"},
		happen: func(one, _ *machine) { one.site.lan.Partition([]string{"lvs1"}, []string{"lvs2"}) },
	},
	{
		Name: "a foreign host",
		LVS1: Expected{api.PairTwoMasters, api.CauseAddressConflict, "lvs1", "haldir arp"},
		LVS2: Expected{State: api.PairOK}, // a stated limit: only the master asks who has the address
		happen: func(one, _ *machine) {
			printer := applytest.NewHost()
			printer.Segment = one.site.segment
			printer.Present, _ = one.kernel.Addresses(one.site.Context())
			never := func(netip.Addr) bool { return false }
			one.site.background.Go(func() { _ = printer.Claims(one.site.Context(), "eth0", never, nil) })
		},
	},
}
