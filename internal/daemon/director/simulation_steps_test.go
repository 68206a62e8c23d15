package director

import (
	"context"
	"fmt"
	"os"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/testutil/testenv"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// pick draws one of the choices.
func pick[T any](s *simulation, choices ...T) T {
	i := s.random.IntN(len(choices))
	return choices[i]
}

// step draws one command or fault.
func (s *simulation) step() {
	n := s.both[s.random.IntN(2)]
	if !n.up && s.chance(40) {
		s.boot(n)
		return
	}
	if !n.up {
		n = n.other
		if !n.up {
			s.boot(n)
			return
		}
	}
	if s.chance(30) {
		s.finishChecks(n)
	}
	if n.backup == "" && s.chance(25) {
		s.backUp(n)
	}
	keysDiffer := n.key.Load() != n.other.key.Load()
	if keysDiffer && s.chance(30) {
		s.changeKey(n)
	}
	step := pick(s, s.steps...)
	step(n)
}

// drawSteps returns the steps from which a sequence draws. Most sequences keep to one subject, because a fault needs
// several steps about the same thing.
func (s *simulation) drawSteps() []func(*simulatedNode) {
	subjects := [][]func(*simulatedNode){
		{s.reloadHere, s.reloadHere, s.reloadPair, s.reloadPair, s.rollBack, s.powerOff},
		{
			s.reloadHere, s.reloadPair, s.reloadPair, s.confirm, s.rollBack, s.maybeEdit,
			s.wait, s.powerOff, s.crash, s.reinstall, s.disturb,
		},
		{s.reloadHere, s.reloadPair, s.order, s.order, s.maintenance, s.rest, s.reinstall, s.reinstall},
		{s.order, s.order, s.order, s.removeOnTrial, s.removeAndAdd, s.rollBack, s.stop, s.reinstall, s.disturb},
		{s.maintenance, s.maintenance, s.maintenance, s.powerOff, s.stop, s.crash, s.reinstall, s.disturb},
		{
			s.filterServers, s.filterServers, s.maintenance, s.maintenance,
			s.failover, s.failover, s.failback, s.stop, s.crash,
		},
		{s.stepHMAC, s.stepHMAC, s.stepHMAC, s.changeKey, s.changeKey, s.rollBack, s.powerOff, s.reinstall, s.disturb},
	}
	mixed := slices.Concat(subjects...)
	subjects = append(subjects, mixed)
	return pick(s, subjects...)
}

func (s *simulation) wait(n *simulatedNode) {
	s.logStep(n, "wait")
	s.pass(simulatedConfirm + time.Second)
}

func (s *simulation) operator() context.Context { return asUser(s.Context(), "alice") }

// forgetPromises records that the operator can no longer expect a node to follow.
func (s *simulation) forgetPromises() {
	s.both[0].promised = version{}
	s.both[1].promised = version{}
}

func (s *simulation) edit(n *simulatedNode, v version) {
	s.logStep(n, "write %v", v)
	n.file = v
	s.versions[v.text()] = v
	s.forgetPromises()
	n.writeConfig(v.text())
}

// newVersion returns a version that is new, and otherwise like the file of a node.
func (s *simulation) newVersion(n *simulatedNode) version {
	return version{number: len(s.versions) + 1, hmac: n.file.hmac}
}

func (s *simulation) maybeEdit(n *simulatedNode) {
	if s.chance(50) {
		s.edit(n, s.newVersion(n))
	}
}

func (s *simulation) reconfigure(n *simulatedNode, command string, request api.ReconfigureRequest) api.ReloadResult {
	result, err := n.director.backend.Reconfigure(s.operator(), request)
	s.logStep(n, "%s (applied: %v, %v, %v, %v)", command, result.Applied, result.Errors, result.Others, err)
	return result
}

// changedHere records a change of only one node, which ends what was intended for the pair.
func (s *simulation) changedHere(n *simulatedNode, result api.ReloadResult) {
	if result.Applied && len(result.Changes) > 0 {
		s.intended = version{}
		s.forgetPromises()
	}
}

func (s *simulation) reloadHere(n *simulatedNode) {
	s.maybeEdit(n)
	command := "reload"
	request := api.ReconfigureRequest{}
	if s.chance(30) {
		command = "reload --confirm"
		request.Confirm = api.MillisecondsOf(simulatedConfirm)
	}
	result := s.reconfigure(n, command, request)
	s.changedHere(n, result)
	if result.Applied {
		n.runs = n.file
		n.ran = append(n.ran, n.file)
	}
	s.pass(time.Second)
}

func (s *simulation) reloadPair(n *simulatedNode) {
	s.maybeEdit(n)
	confirm := s.chance(65)
	s.applyOnPair(n, confirm)
}

// applyOnPair applies the file of a node on the pair, and reports whether that was done.
func (s *simulation) applyOnPair(n *simulatedNode, confirm bool) bool {
	request := api.ReconfigureRequest{Pair: true, Confirm: api.MillisecondsOf(simulatedConfirm)}
	result := s.reconfigure(n, "reload --pair", request)
	s.pass(time.Second, n.file)
	if !result.Applied || !confirm {
		return result.Applied
	}
	s.confirm(n)
	lastNode := result.Nodes[len(result.Nodes)-1]
	followsLater := lastNode.Later != "" && !n.other.up
	// The promise does not hold for a node whose file has changed since the nodes last talked.
	fileUnchanged := n.other.file == n.other.seen
	if followsLater && fileUnchanged {
		n.other.promised = n.file
	}
	return true
}

// stepHMAC takes the next step to or from signed adverts, once the last one is complete. The other node may be away.
func (s *simulation) stepHMAC(n *simulatedNode) {
	file := n.file
	next := s.newVersion(n)
	bothRunIt := n.runs.hmac == file.hmac && n.other.runs.hmac == file.hmac
	lastStepComplete := bothRunIt && n.other.file.hmac == file.hmac
	if !lastStepComplete {
		return
	}
	switch {
	case file.hmac == len(hmacSteps)-1:
		next.hmac--
	case file.hmac > 0 && s.chance(40):
		next.hmac--
	default:
		next.hmac++
	}
	s.edit(n, next)
	confirm := s.chance(80)
	applied := s.applyOnPair(n, confirm)
	if !applied {
		s.edit(n, file)
	}
}

func (n *simulatedNode) waitsOnPair() bool { return n.up && n.director.reloader.State().WaitsOnPair() }

func anyMissed(others []api.Partnership) bool {
	return slices.ContainsFunc(others, func(o api.Partnership) bool { return o.Problem != "" })
}

// wantReached checks that a command for the pair has ended the wait of the other node, or has named that node.
func (s *simulation) wantReached(n *simulatedNode, others []api.Partnership) {
	if n.other.waitsOnPair() && !anyMissed(others) {
		s.fail("rule 4: %s still waits, and was not named", n.other.name)
	}
}

func (s *simulation) confirm(n *simulatedNode) {
	shared := n.waitsOnPair()
	otherWaited := n.other.waitsOnPair()
	result, err := n.director.backend.Confirm(s.operator(), api.ConfirmRequest{})
	s.logStep(n, "confirm (%v, %v)", result.Others, err)
	otherStoppedWaiting := otherWaited && !n.other.waitsOnPair()
	switch {
	case shared:
		s.intended = n.runs
		s.forgetPromises()
		s.wantReached(n, result.Others)
	case otherStoppedWaiting && s.running(n.other) == n.other.runs:
		s.intended = n.other.runs
		s.forgetPromises()
	}
	s.pass(time.Second)
}

func (s *simulation) rollBack(n *simulatedNode) {
	shared := n.waitsOnPair()
	result := s.reconfigure(n, "rollback", api.ReconfigureRequest{Previous: true})
	n.waits = true
	if shared {
		s.wantReached(n, result.Others)
	} else {
		s.changedHere(n, result)
	}
	s.pass(time.Second)
}

// removeOnTrial removes the second server, and does not confirm that.
func (s *simulation) removeOnTrial(n *simulatedNode) {
	file := n.file
	trial := s.newVersion(n)
	trial.single = true
	s.edit(n, trial)
	s.reconfigure(n, "reload --pair", api.ReconfigureRequest{Pair: true, Confirm: api.MillisecondsOf(time.Second)})
	s.pass(time.Second/2, trial)
	s.pass(2 * time.Second)
	s.edit(n, file)
}

// removeAndAdd removes the second server for good, and adds it again. That ends the orders that the node knew.
func (s *simulation) removeAndAdd(n *simulatedNode) {
	if s.network.state() != sound {
		return
	}
	ended := make(map[string]string)
	known := s.overridesOn(n)
	for kind, text := range s.overrides {
		if known[kind] == text {
			ended[kind] = ""
		}
	}
	file := n.file
	without := s.newVersion(n)
	without.single = true
	s.edit(n, without)
	removed := s.applyOnPair(n, true /* confirm */)
	if !removed {
		s.edit(n, file)
		return
	}
	s.edit(n, s.newVersion(n))
	added := s.applyOnPair(n, true /* confirm */)
	if added {
		s.overrides = ended
	}
}

func (s *simulation) order(n *simulatedNode) {
	kinds := []struct{ override, undo string }{
		{api.OverrideDisable, "enable"},
		{api.OverrideDisable, "enable"},
		{api.OverrideDrain, "undrain"},
		{api.OverrideWeight, "configured"},
	}
	kind := pick(s, kinds...)
	order := api.Order{
		Action:  kind.override,
		Service: "web",
		Real:    "192.0.2.12",
		Weight:  3,
		Reason:  fmt.Sprint("order ", len(s.story)),
	}
	if order.Action == api.OverrideDrain {
		order.Reason = "drain" // a drain that has ended keeps its reason
	}
	if s.chance(35) {
		order.Action = kind.undo
		order.Reason = ""
	}
	hadServer := !n.runs.single
	server, err := n.director.backend.Order(s.operator(), order)
	s.logStep(n, "%s %q (%v, %v)", order.Action, order.Reason, server.Others, err)
	if err != nil {
		hasServer := !s.running(n).single
		if hadServer && hasServer {
			s.fail("the order has failed")
		}
	} else {
		s.overrides[kind.override] = order.Reason
		if !anyMissed(server.Others) && s.lacksOrder(n.other, kind.override, order.Reason) {
			s.fail("rule 4: %s does not have the order, and was not named", n.other.name)
		}
	}
	s.pass(time.Second)
}

// lacksOrder reports whether a node is off, or has the second server without this order.
func (s *simulation) lacksOrder(n *simulatedNode, override, reason string) bool {
	if !n.up {
		return true
	}
	if n.runs.single {
		return false
	}
	standing := s.overridesOn(n)
	return standing[override] != reason
}

func (s *simulation) maintenance(n *simulatedNode) {
	target := s.both[s.random.IntN(2)]
	on := s.chance(75)
	checkServed := s.keepServed()
	defer checkServed()
	ctx, cancel := context.WithTimeout(s.operator(), 10*time.Second) // it waits for slow trackers
	defer cancel()
	was := target.inMaintenance
	result, err := n.director.backend.Maintenance(ctx, api.MaintenanceRequest{Node: target.name, On: on})
	s.logStep(n, "maintenance of %s: %v (done: %v, %q, %q, %v)",
		target.name, on, result.Done, result.Refused, result.Later, err)
	target.maintained = on
	endsLater := !on && result.Later != "" && target.reach == reachesAll
	target.maintenanceKnown = result.Done || endsLater
	entered := result.Done && on && !was
	otherCannotServe := target.other.slow || target.other.inMaintenance
	if entered && otherCannotServe {
		s.fail("rule 6: %s has entered maintenance, although the other node cannot serve", target.name)
	}
	s.pass(time.Second)
}

// changeKey gives a node a new key, or copies the newer one if the nodes have different keys.
func (s *simulation) changeKey(n *simulatedNode) {
	here := n.key.Load()
	there := n.other.key.Load()
	if here == there {
		s.logStep(n, "make a new key")
		n.key.Add(1)
	} else {
		s.logStep(n, "give both nodes the newer key")
		n.key.Store(max(here, there))
		n.other.key.Store(max(here, there))
	}
	s.pass(contact)
}

// unplug keeps the director of a node from making and answering requests.
func (s *simulation) unplug(n *simulatedNode) {
	s.network.locked(func() { delete(s.network.links, n.name) })
}

func (s *simulation) powerOff(n *simulatedNode) {
	s.logStep(n, "power off")
	s.unplug(n)
	s.kill(n.name)
	n.up, n.restarted = false, false
	s.pass(election)
}

func (s *simulation) stop(n *simulatedNode) {
	s.logStep(n, "stop")
	testenv.Must(s, n.stopDirector())
	s.unplug(n)
	n.killSpeaker()
	n.up, n.restarted = false, false
	s.pass(time.Second)
}

// rest stops both nodes for a month, which costs nothing in fake time. Their state folders and the copies are that
// old afterwards.
func (s *simulation) rest(n *simulatedNode) {
	s.backUp(n)
	running := slicesx.Filter(s.both[:], func(n *simulatedNode) bool { return n.up })
	for _, n := range running {
		s.stop(n)
	}
	s.logStep(n, "a month passes")
	s.pass(31 * 24 * time.Hour)
	for _, n := range running {
		s.boot(n)
	}
}

// boot starts a node. Its tracker needs a second for the first check, or much longer.
func (s *simulation) boot(n *simulatedNode) {
	n.slow = s.chance(20)
	if n.reach != reachesAll && s.chance(50) {
		s.withholdVerdicts(n)
	}
	s.logStep(n, "boot (slow tracker: %v)", n.slow)
	if n.file != n.runs {
		n.other.promised = version{}
	}
	if n.file.single {
		clear(s.overrides)
	}
	n.up = true
	n.runs = n.file
	n.ran = append(n.ran, n.file)
	n.waits = false
	n.start()
	s.pass(time.Second)
	s.pass(2 * time.Second)
}

func (s *simulation) finishChecks(n *simulatedNode) {
	if n.slow {
		s.logStep(n, "the tracker comes up")
		n.slow = false
		s.pass(0)
	}
}

func (s *simulation) crash(n *simulatedNode) {
	s.logStep(n, "the director crashes")
	s.unplug(n)
	n.killDirector()
	_ = n.endDirector()
	n.startDirector()
	s.pass(time.Second)
	s.pass(2 * time.Second)
}

func (s *simulation) backUp(n *simulatedNode) {
	s.logStep(n, "copy the state folder")
	n.backup = s.TempDir()
	testenv.Must(s, os.CopyFS(n.backup, os.DirFS(n.state)))
}

// reinstall gives a node an empty or old state folder, while its partner knows all that it knew. It may also give it
// another file.
func (s *simulation) reinstall(n *simulatedNode) {
	if !s.talking() {
		return
	}
	s.powerOff(n)
	if n.backup != "" {
		s.logStep(n, "restore the state folder")
		n.state, n.backup = n.backup, ""
	} else {
		s.logStep(n, "empty the state folder")
		n.state = s.TempDir()
	}
	n.runDir = s.TempDir()
	// It refuses a maintenance while the other node cannot serve.
	otherCanServe := !n.other.slow && n.other.reach == reachesAll
	if !otherCanServe {
		n.maintenanceKnown = false
	}
	s.forgetPromises()
	s.maybeEdit(n)
	s.boot(n)
}

// disturb begins or ends a fault of the network.
func (s *simulation) disturb(n *simulatedNode) {
	next := sound
	if s.network.state() == sound {
		next = pick(s, lossy, lossy, filtered, partitioned)
	}
	s.setNetwork(n, next)
}

func (s *simulation) setNetwork(n *simulatedNode, next trouble) {
	s.logStep(n, "the network is %s", next)
	s.network.locked(func() { s.network.trouble = next })
	s.wire.setCut(next == partitioned)
	s.lan.Heal()
	if next == partitioned {
		s.lan.Partition([]string{"lvs1"}, []string{"lvs2"})
	}
	switch next {
	case sound:
		s.pass(contact + 3*time.Second) // an exchange may still wait for its timeout
	case partitioned:
		s.pass(election)
	}
}
