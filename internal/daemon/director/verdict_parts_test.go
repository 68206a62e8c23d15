package director

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestOneOutageDoesNotHideTheNext(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := startSite(t, setup{withTracker, withKeep, withVerdict, withStaging}, discardLog())
		one, two := s.machines[0], s.machines[1]
		chat := &one.chat
		two.minorDead.Store(true)
		one.minorDead.Store(true)
		chat.want(t, "the first outage", `Not served: lvs. holds 192.0.2.101.*`)

		two.serverDead.Store(true)
		one.serverDead.Store(true)
		chat.want(t, "the second one",
			`Not served: lvs. holds 192.0.2.100.* This affects edge. Still not served: staging.* Remedy: `+
				`.*port 80 on .*`)
		one.reload()
		one.upgrade()
		two.upgrade()
		chat.want(t, "a reload and upgrades", "")

		one.serverDead.Store(false)
		two.serverDead.Store(false)
		chat.want(t, "its end", `Recovered: edge. Still not served: staging. Sent by lvs1.`)
		two.powerOff()
		chat.want(t, "the death of the backup", `Not redundant: .*lvs2 has been silent.* Remedy: check that lvs2 .*`)
	})
}

func TestAnOutageOfTheOnlyRouterDoesNotHideADeadBackup(t *testing.T) {
	for _, settings := range []setup{{withPool, withVerdict}, {withTracker, withKeep, withVerdict}} {
		synctest.Test(t, func(t *testing.T) {
			s := startSite(t, settings, discardLog())
			one, two := s.machines[0], s.machines[1]
			for _, m := range s.machines {
				m.poolEmpty.Store(true)
				m.serverDead.Store(true)
			}
			one.chat.want(t, "the outage", "Not served: .*")
			two.upgrade()
			one.upgrade()
			one.chat.want(t, "upgrades", "")
			two.powerOff()
			one.chat.want(t, "the death", ".*lvs2 has been silent.* Still not served: .* Remedy: check that lvs2 .*")
		})
	}
}

func TestACrashLoopIsOneOutage(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, chat := startWithChat(t)
		for range 4 {
			inTurn((*machine).failover, (*machine).failback, (*machine).upgrade)(one)
		}
		chat.want(t, "many planned steps", "")
		two.serverDead.Store(true)
		chat.want(t, "the failure of the backup", "Not redundant: .*")
		for range 8 {
			one.serverDead.Store(true)
			settle(3 * time.Second)
			one.serverDead.Store(false)
			settle(3 * time.Second)
		}
		chat.want(t, "the loop", "Not served: .* This comes and goes.* Remedy: .*")
		if got := chat.variable("HALDIR_CAUSE") + " on " + chat.variable("HALDIR_CAUSE_NODE"); got != "tracker on lvs1" {
			t.Errorf("the cause of the loop is %s", got)
		}
		settle(10 * time.Second)
		chat.want(t, "its end", "Not redundant: .* Before: Not served .*")
	})
}
