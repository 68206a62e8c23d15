package director

import (
	"errors"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/vrrp"
)

// adopt takes the roles and priorities from a speaker that was running before this director.
func (d *Director) adopt(s speaker.State) {
	if !s.Configured {
		return
	}
	d.peers.recordMasters(s.Routers)
	priorities := make(map[string]track.EffectivePriority)
	for _, r := range s.Routers {
		role := desired.ReportedRole(r)
		role.Decided = role.Decided || d.roles.of[r.Name].Decided
		d.roles.of[r.Name] = role
		d.roles.change(r.Name, desired.RoleEvent{}, time.Now())
		d.otherMasterOf(r.Name)
		d.firewall[r.Name] = r.Blocked
		priorities[r.Name] = track.EffectivePriority{
			Priority: r.Priority, Eligible: r.Ineligible != vrrp.ReasonTracker && r.Ineligible != vrrp.ReasonWaiting, LastResort: r.Priority == track.LastResort,
		}
	}
	d.tracking.priorities = priorities // replaced, because a status request may still read the previous map
}

// resume returns the roles from which a speaker continues after its predecessor has died.
func (d *Director) resume(hello supervisor.Hello) map[string]vrrp.Resume {
	d.roles.dropAllRemoved(time.Now())
	resume := make(map[string]vrrp.Resume)
	for name, role := range d.roles.of {
		resume[name] = vrrp.Resume{
			State: role.State, Since: role.Since, Master: role.Master, MasterInterval: role.Interval,
			Silent: hello.Down, Replaced: hello.Replaced, Ceded: role.Ceded, Displaced: role.Displaced,
		}
	}
	return resume
}

// configureSpeaker sends the speaker its virtual routers, and saves the cleanup plan. The loop handles no new role before
// the plan is saved, so the plan covers every address on the host.
func (d *Director) configureSpeaker(resume map[string]vrrp.Resume) {
	routers := d.routers()
	c := speaker.Configure{Routers: routers, Resume: resume, Numbers: d.advertNumbers.open(d.RunDir, d.config.UsesHMAC())}
	d.tracking.sent = make(map[string]speaker.Standing, len(routers))
	for i, r := range routers {
		if r.HMAC != nil {
			routers[i].HMAC = &vrrp.HMAC{Mode: r.HMAC.Mode, Keys: d.advertKeys.used}
		}
		d.tracking.sent[r.Name] = speaker.Standing{Router: r.Name, Priority: r.Priority, Ineligible: r.Ineligible}
		up, known := d.links.up[r.Interface]
		switch {
		case up:
			// The interface may have come up while no router was on it.
			d.sendLinkState(r.Interface, true)
		case (known || d.links.synced) && !slices.Contains(c.Down, r.Interface):
			c.Down = append(c.Down, r.Interface)
		}
	}
	d.send(d.Speaker, speaker.KindConfigure, "", c)
	d.lastConfigureID = d.requests.next()
	d.requestSpeakerState(d.lastConfigureID)
	d.saveCleanupPlan()
}

// saveCleanupPlan saves which routers have to resign after a crash of the node. The loop retries a
// failed attempt every second, because the disk may have space again.
func (d *Director) saveCleanupPlan() {
	routers := d.routers()
	for i := range routers {
		routers[i].Authentication = d.config.Secrets.Hide(routers[i].Authentication)
	}
	if err := apply.SavePlan(d.RunDir, routers, unitNames(d.config)); d.cleanupProblem.Record(err) {
		d.Log.Error("cannot save the cleanup plan for a crash of this node; retrying", "error", err)
	}
}

// handleSpeakerMessage handles one message of the speaker.
func (d *Director) handleSpeakerMessage(m supervisor.Message) error {
	switch m.Kind {
	case supervisor.KindHello:
		return supervisor.Handle(m, func(hello supervisor.Hello) {
			// A new speaker continues with the roles of the one that died, and tests the firewall again.
			clear(d.firewall)
			d.configureSpeaker(d.resume(hello))
			d.update()
		})
	case speaker.KindTransition:
		return supervisor.Handle(m, d.recordTransition)
	case speaker.KindBlocked:
		return supervisor.Handle(m, d.recordBlocked)
	case speaker.KindForeseen:
		return nil
	case speaker.KindState:
		return supervisor.Handle(m, func(s speaker.State) {
			d.adopt(s)
			d.update()
		})
	case speaker.KindStatus:
		return supervisor.Handle(m, func(s speaker.State) {
			d.reportReady(s)
			d.peers.recordMasters(s.Routers)
			d.roles.recordMasters(s.Routers)
			d.advertKeys.hear(s)
			answer(d.requests.speaker, s.ID, s)
		})
	case speaker.KindStopped:
		d.handedOver = true
		return nil
	}
	return errUnknownKind
}

// answer passes the answer to a request to the goroutine that waits for it.
func answer[T any](waiting map[uint64]chan T, id uint64, to T) {
	if waiter, ok := waiting[id]; ok {
		delete(waiting, id)
		waiter <- to
	}
}

// handleSupervisorMessage handles one message of the supervisor.
func (d *Director) handleSupervisorMessage(m supervisor.Message) error {
	if m.Kind != supervisor.KindChildren {
		return errUnknownKind
	}
	return supervisor.Handle(m, d.recordChildren)
}

var errUnknownKind = errors.New("unknown kind")

// logRefused logs a message that could not be handled, if err is not nil.
func (d *Director) logRefused(from string, m supervisor.Message, err error) {
	if err != nil {
		d.Log.Warn("message refused", "from", from, "kind", m.Kind, "error", err)
	}
}

func (d *Director) send(to supervisor.Link, kind, key string, body any) {
	if err := to.Send(kind, key, body); err != nil {
		d.Log.Warn("cannot send to another process", "kind", kind, "error", err)
	}
}

// handleSpeakerMessages handles a message of the speaker and those that wait behind it. If a
// peer dies, hundreds of routers change their state at once, and one update of the host is enough.
func (d *Director) handleSpeakerMessages(first supervisor.Message) {
	handleBatch(first, d.Speaker.Receive(), func(m supervisor.Message) { d.logRefused("speaker", m, d.handleSpeakerMessage(m)) })
	d.applyTransitions()
}

// applyTransitions makes the host follow the recorded transitions, and reports them.
func (d *Director) applyTransitions() {
	if !d.roles.stale && len(d.roles.transitions) == 0 {
		return
	}
	transitions := d.roles.transitions
	d.update()
	d.roles.transitions = nil
	// The peers need these transitions at once. If our successor was already master, the message makes it announce its
	// addresses again. After a link failure, the message delays a handover to this node. Once the master knows that its
	// backup has left the election, it accepts a reload that the backup lacks.
	if slices.ContainsFunc(transitions, func(t vrrp.Transition) bool {
		return t.From.Holds() && !t.To.Holds() || t.To == vrrp.Init || t.Reason == vrrp.ReasonLinkUp
	}) {
		d.sendToPeers(time.Now())
	}
	for _, t := range transitions {
		d.transitionHappened(t)
		if !d.stopping { // Director.stop has already notified the hooks of the last state
			d.notifyRole(t.Router, t.Reason)
		}
	}
}

// recordTransition changes the role of a router as the speaker reports. The host follows in applyTransitions.
func (d *Director) recordTransition(t vrrp.Transition) {
	now, before := time.Now(), d.roles.of[t.Router]
	d.roles.stale = true
	if t.Reason != vrrp.ReasonRival {
		d.roles.transitions = append(d.roles.transitions, t)
	} else if before.State != vrrp.Master {
		// An older speaker reports only the latest message about a router, and the report of the takeover is lost. So
		// record the takeover first. The second master is then the previous one, which has sent a last advert.
		took := t
		took.From, took.Reason = before.State, vrrp.ReasonPreempted
		d.recordTransition(took)
		before = d.roles.of[t.Router]
	}
	if t.To == vrrp.Master && t.From != vrrp.Master {
		d.roles.dropRemoved(t.Router)
		d.beacons.at = now
	}
	d.roles.change(t.Router, desired.RoleEvent{Transition: &t, Held: before.Holds() && d.hostHas(t.Router)}, now)
	if t.To == vrrp.Backup || t.Reason == vrrp.ReasonRival {
		d.peers.recordMaster(t.Master)
	}
	if t.Reason == vrrp.ReasonRival {
		// A second master of one router is also a second master of every router in its sync group.
		for _, name := range d.index().groups[d.roles.router(t.Router).Group] {
			d.roles.change(name, desired.RoleEvent{Reannounce: true}, now)
		}
	}
	d.recordOtherMaster(t)
	if t.Reason == vrrp.ReasonStalled && d.roles.of[t.Router].Release.Pending {
		d.otherMasterOf(t.Router).queryAt = now // find the new master at once
	}
	d.Log.Debug("vrrp", "router", t.Router, "from", t.From, "to", t.To, "reason", string(t.Reason), "master", t.Master)
}

// hostHas reports whether the host might have an address of a router. The host has none if the router was master so
// briefly that its addresses were never added.
func (d *Director) hostHas(router string) bool {
	if d.generation == 0 {
		return true // a previous director might have added the addresses
	}
	own := d.roles.router(router).Addresses
	return slices.ContainsFunc(d.desired.Addresses, func(a netif.Address) bool { return slices.Contains(own, a.Prefix) })
}
