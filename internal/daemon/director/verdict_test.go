package director

import (
	"regexp"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/script"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// chat collects the texts that the hooks of a node get.
type chat struct {
	mu    sync.Mutex
	texts []string
	last  []string // the environment of the last program
	exit  int      // of the program
}

func (c *chat) receive(command script.Command) script.Result {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.last = command.Env
	for _, variable := range command.Env {
		if text, found := strings.CutPrefix(variable, "HALDIR_TEXT="); found {
			c.texts = append(c.texts, text)
		}
	}
	return script.Result{Exit: c.exit}
}

// variable returns a value from the environment of the last program.
func (c *chat) variable(name string) string {
	c.mu.Lock()
	defer c.mu.Unlock()
	return strings.TrimPrefix(strings.Join(withPrefix(c.last, name+"="), ""), name+"=")
}

// want waits for as long as a message may take, and matches the new ones with a regular expression.
func (c *chat) want(t *testing.T, after, pattern string) {
	t.Helper()
	settle(15 * time.Second)
	c.mu.Lock()
	defer c.mu.Unlock()
	if got := strings.Join(c.texts, "\n"); !regexp.MustCompile("^" + pattern + "$").MatchString(got) {
		t.Errorf("after %s, the chat has %q, want %q", after, got, pattern)
	}
	c.texts = nil
}

// startWithChat starts the recipe for proxies, with the hook "verdict".
func startWithChat(t *testing.T) (one, two *machine, c *chat) {
	s := startSite(t, setup{withTracker, withKeep, withVerdict}, discardLog())
	return s.machines[0], s.machines[1], &s.machines[0].chat
}

func TestEachChangeOfTheVerdictIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, chat := startWithChat(t)
		chat.want(t, "the start", "")
		inTurn((*machine).failover, (*machine).failback, (*machine).upgrade)(one)
		chat.want(t, "planned steps", "")

		two.serverDead.Store(true)
		chat.want(t, "the first failure",
			`Not redundant: .* is down on lvs2. Since ..:..:.. \S+ Before: OK for 5. s. Sent by lvs1. Remedy: .*`)
		one.serverDead.Store(true)
		chat.want(t, "the second one", `Not served: .* Before: Not redundant for 1[456] s.* is down on lvs2 too`)
		one.repair()
		two.repair()
		chat.want(t, "the repair", `OK: lvs1 serves, lvs2 can take over. Before: Not served for 1[456] s. Sent by lvs1.`)
		events, _ := one.node.events(0)
		if !mentions(events, "can take over. Before: Not served for 1") || !mentions(events, `verdict of edge ("ok" sent`) {
			t.Errorf("the events lack the duration of the outage, or its message: %q", events)
		}
		two.setMaintenance(true)
		chat.want(t, "a maintenance", `Not redundant: lvs1 serves, but lvs2 is in maintenance.*`)
	})
}

func TestAFaultThatOutlastsAMaintenanceIsSent(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, _ := startWithChat(t)
		bothSend := func(after, pattern string) {
			t.Helper()
			settle(5 * time.Second)
			one.chat.want(t, after, pattern)
			two.chat.want(t, after, pattern)
		}
		breakInMaintenance := func() {
			two.setMaintenance(true)
			bothSend("a maintenance", "Not redundant: .* is in maintenance.*")
			two.serverDead.Store(true)
			one.upgrade()
			two.upgrade()
			bothSend("the work", "")
			two.setMaintenance(false)
		}
		breakInMaintenance()
		settle(5 * time.Second)
		two.repair()
		bothSend("a slow return", "OK: .*")

		breakInMaintenance()
		bothSend("a lasting fault", "Not redundant: .* is down on lvs2.* Remedy: .*port 80 on lvs2")
		if got := one.chat.variable("HALDIR_CAUSE"); got != string(api.CauseTracker) {
			t.Errorf("the cause is %q", got)
		}
		bothSend("more time", "")
	})
}

func TestTheVerdictAfterATakeoverSaysThatTheAddressHasMoved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, _ := startWithChat(t)
		one.powerOff()
		two.chat.want(t, "a power cut", `Not redundant: lvs2 serves, [^.]*\. A failure has moved the address, .*`)
		one.start()
		two.chat.want(t, "the return", `OK: [^.]*\. Before: .*`)
	})
}

func (m *machine) status() api.Status {
	s, err := m.node.director.backend.Status(m.site.Context())
	testenv.Must(m.site, err)
	return s
}

func TestAnUpgradeRemembersADeadPartner(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, chat := startWithChat(t)
		two.powerOff()
		died := time.Now()
		chat.want(t, "the death", "Not redundant: .*")
		one.upgrade()
		chat.want(t, "the upgrade", "")
		pair := one.status().Pair
		if !strings.Contains(pair.Text, "lvs2 has been silent for 3") || pair.Since.Sub(died).Abs() > 5*time.Second {
			t.Errorf("%q since %v, but lvs2 died 30 s ago, at %v", pair.Text, pair.Since, died)
		}
		two.start()
		chat.want(t, "its return", "OK: .* Before: Not redundant for [23]. s.*")
	})
}

func TestAFailedAlarmIsAProblemUntilAReload(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, chat := startWithChat(t)
		locked(&chat.mu, func() { chat.exit = 1 })
		two.setMaintenance(true)
		chat.want(t, "a maintenance", "Not redundant: .*")
		two.setMaintenance(false)
		chat.want(t, "its end", "OK: .*")
		if problems := one.status().Problems; !mentions(problems, `verdict of edge: notification "ok"`) {
			t.Errorf("problems %q, want the notification", problems)
		}
		_, err := one.node.director.backend.Reconfigure(t.Context(), api.ReconfigureRequest{})
		testenv.Must(t, err)
		chat.want(t, "a reload", "")
		if problems := one.status().Problems; len(problems) > 0 {
			t.Errorf("problems %q after the reload", problems)
		}
	})
}

func TestAnUpgradeRemembersHowLongNoPartnerWasHeard(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, _ := startWithChat(t)
		two.powerOff()
		one.powerOff()
		one.start()
		settle(40 * time.Second)
		one.upgrade()
		settle(5 * time.Second)
		if text := one.status().Pair.Text; !regexp.MustCompile(`since this node started 4\d s ago`).MatchString(text) {
			t.Errorf("%q, but this node has listened for 45 s", text)
		}
	})
}

func TestATakeoverAfterAFailureReadsDifferentlyFromAPlannedOne(t *testing.T) {
	const afterFailure = "lvs2: edge is master after a failure: "
	const deadServer = "on lvs1, .* is down.*"
	killServer := func(m *machine) { m.serverDead.Store(true) }
	tests := map[string]struct {
		setup       setup
		step        func(*machine)
		text, event string // on lvs2
	}{
		"failover":    {setup{}, (*machine).failover, `lvs2: edge is master \(master resigned\)`, ""},
		"power cut":   {setup{}, (*machine).powerOff, afterFailure + "no advert of lvs1.*", "no advert of lvs1"},
		"resignation": {setup{withTracker}, killServer, "lvs2: edge is master .*", deadServer}, // the cause may come later
		"priority 1":  {setup{withTracker, withKeep}, killServer, afterFailure + deadServer, deadServer},
	}
	for name, test := range tests {
		synctest.Test(t, func(t *testing.T) {
			s := startSite(t, append(test.setup, withMasterHook), discardLog())
			one, two := s.machines[0], s.machines[1]
			one.chat.want(t, "the start", "lvs1: edge is master .master silent.")
			test.step(one)
			two.chat.want(t, name, test.text)
			events, _ := two.node.events(0)
			got := strings.Join(withPrefix(events, "takeover "), "\n")
			want := phrase.IfSet(`takeover edge .took over from lvs1 after a failure: %s.*`, test.event)
			if !regexp.MustCompile("^" + want + "$").MatchString(got) {
				t.Errorf("after %s, the events are %q, want %q", name, got, want)
			}
		})
	}
}

func TestAPlannedReturnIsNoFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one := startSite(t, setup{withTracker, withMasterHook}, discardLog()).machines[0]
		one.serverDead.Store(true)
		one.chat.want(t, "the failure", ".*") // from the start
		one.repair()
		one.chat.want(t, "the repair", `lvs1: edge is master \([^:]*\)`)
		one.setMaintenance(true)
		settle(5 * time.Second)
		events, _ := one.node.events(0)
		if !mentions(events, "edge: leaving to ineligible") || !mentions(events, "to maintenance (") {
			t.Errorf("the events lack the roles of the status: %q", events)
		}
	})
}

func TestSystemdShowsTheVerdict(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, _ := startWithChat(t)
		wantShown := func(want string) {
			t.Helper()
			settle(5 * time.Second)
			if got := one.node.verdict.Load(); got != want {
				t.Errorf("systemd shows %q, want %q", got, want)
			}
		}
		wantShown("OK: lvs1 serves, lvs2 can take over.")
		one.upgrade()
		two.setMaintenance(true)
		wantShown("Not redundant: lvs1 serves, but lvs2 is in maintenance.")
	})
}

func TestBothNodesShowTheLastFailure(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		one, two, _ := startWithChat(t)
		inTurn((*machine).failover, (*machine).failback, (*machine).upgrade)(one)
		settle(5 * time.Second)
		if one.status().LastFailure != nil || two.status().LastFailure != nil {
			t.Error("a planned step counts as a failure")
		}
		one.serverDead.Store(true)
		settle(15 * time.Second)
		for _, m := range []*machine{one, two} {
			s := m.status()
			if s.LastFailure == nil || !strings.HasPrefix(s.LastFailure.Text, "lvs2 took over, because on lvs1, ") {
				t.Errorf("%s shows %+v", s.Node, s.LastFailure)
			}
			if len(s.Problems) != 1 {
				t.Errorf("%s has the problems %q, want only the verdict", s.Node, s.Problems)
			}
		}
	})
}
