package vrrp

import (
	"net/netip"
	"slices"
	"time"
)

// SyncGroup makes virtual routers change state together, so that one node is master of all of them.
//
//   - They take over together: a backup whose master is silent waits until no member hears
//     a master. If only one member is cut off from the master, no member changes its role.
//   - They give way together: if one member yields or stalls, all become backup.
//   - They run together: if one member cannot run, or hands over, all hand over.
//   - The first member leads: if two masters meet, the leader's comparison of priorities and
//     addresses decides. Another member yields by itself only while the leader hears no
//     second master. Otherwise each node could win with one member, and both would yield.
//
// A SyncGroup has no state besides its members. After a member has handled an event or its timer, call
// [SyncGroup.Moves] and pass the resulting events to the members. It isn't safe for concurrent use.
type SyncGroup struct{ members []*Machine }

// NewSyncGroup makes a group of Machines. The first one leads. Machines that were in
// another group leave it.
func NewSyncGroup(members ...*Machine) *SyncGroup {
	for _, m := range members {
		m.leader = members[0]
	}
	return &SyncGroup{members: members}
}

// leads reports whether m leads its sync group or isn't in one. Either way, it decides for itself whether to give way
// to another master.
func (m *Machine) leads() bool { return m.leader == nil || m.leader == m }

// leaveGroup takes m out of its sync group. If it was a backup that was only waiting for the other members, its timer
// expires now so that it takes over.
func (m *Machine) leaveGroup(now time.Time) {
	m.leader = nil
	if m.asBackup.ready {
		m.asBackup.ready = false
		m.deadline = now
	}
}

// Move is an event that the caller of SyncGroup.Moves must pass to Member's Step method.
type Move struct {
	Member *Machine
	Event  Event
}

// Moves returns the events that keep the group in step after member has handled an event or its timer. from is the
// state that member was in before.
func (g *SyncGroup) Moves(member *Machine, from State) []Move {
	var moves []Move
	move := func(m *Machine, kind EventKind, reason Reason) {
		moves = append(moves, Move{Member: m, Event: Event{Kind: kind, Reason: reason}})
	}
	moveOthers := func(in State, kind EventKind, reason Reason) {
		for _, m := range g.members {
			if m != member && m.state == in {
				move(m, kind, reason)
			}
		}
	}

	wasActive := from == Backup || from == Master
	handsOver := member.state == Leaving && member.asLeaving.rejoins
	switch {
	case member.state == from: // no transition for the others to follow
	case member.state == Master:
		moveOthers(Backup, EventRise, ReasonGroupMaster)
	case member.state == Backup && from == Master:
		reason := ReasonGroupYielded
		if member.reason == ReasonStalled {
			reason = ReasonStalled
		}
		moveOthers(Master, EventYield, reason)
	case member.state == Backup && g.hasMemberIn(Master):
		move(member, EventRise, ReasonGroupMaster)
	case wasActive && handsOver:
		moveOthers(Master, EventHandover, ReasonHandover)
	case wasActive || member.state == Init:
		reason := member.reason
		linkFault := reason == ReasonLinkDown || reason == ReasonNoSource
		if !wasActive || linkFault {
			reason = ReasonGroupFault
		}
		moveOthers(Master, EventStop, reason)
		moveOthers(Backup, EventStop, reason)
		moveOthers(Leaving, EventStop, reason) // they do not rejoin the election by themselves
	}
	if len(moves) > 0 {
		return moves
	}

	if member.asBackup.ready && g.ready() {
		for _, m := range g.members {
			if m.asBackup.ready {
				move(m, EventRise, ReasonGroupMaster)
			}
		}
	}
	return moves
}

func (g *SyncGroup) hasMemberIn(state State) bool {
	return slices.ContainsFunc(g.members, func(m *Machine) bool { return m.state == state })
}

// ready reports whether the group may take over, which is when every member is either master already or has stopped
// waiting for its master.
func (g *SyncGroup) ready() bool {
	for _, m := range g.members {
		if !m.asBackup.ready && m.state != Master {
			return false
		}
	}
	return true
}

// awaitGroup stops a backup's timer and marks it as ready to take over. It becomes master once the rest of its sync
// group is ready too.
func (m *Machine) awaitGroup() {
	m.asBackup.ready = true
	m.deadline = time.Time{}
}

// takeOverWithGroup handles EventRise: a backup becomes master. So does a leaving router that is eligible again before
// it has heard a successor.
func (m *Machine) takeOverWithGroup(now time.Time, reason Reason) {
	if m.leavesWithoutSuccessor() && m.cfg.Ineligible == "" {
		m.enterMaster(now, reason, netip.Addr{})
	}
	if m.state != Backup {
		return
	}
	if m.asBackup.ready {
		reason = m.takeoverReason(now)
	}
	m.takeOver(now, reason)
}

// yieldWithGroup handles EventYield: a master becomes backup. Like the method yield, it sends a last advert, except
// after a stall.
func (m *Machine) yieldWithGroup(now time.Time, reason Reason) {
	if m.state != Master {
		return
	}
	if reason != ReasonStalled {
		m.advertise(now)
	}
	m.resetMaster()
	m.enterBackup(now, reason)
}

// mayYield reports whether a master that has heard a better master may give way now. It always may if it leads its sync
// group or isn't in one. Any other member first gives its leader one interval to decide. That interval restarts if the
// leader has just won against a worse master, because the other node's group is then about to become backup.
func (m *Machine) mayYield(now time.Time, rivalInterval time.Duration) bool {
	if m.leads() {
		return true
	}
	wait := max(m.cfg.Interval, rivalInterval)
	leaderWonAt := m.leader.asMaster.assertedAt
	leaderJustWon := !leaderWonAt.IsZero() && now.Sub(leaderWonAt) < 2*wait
	if leaderJustWon {
		m.asMaster.contestedAt = time.Time{}
		return false
	}
	contestedAt := m.asMaster.contestedAt
	isNewContest := contestedAt.IsZero() || now.Sub(contestedAt) > 3*wait
	if isNewContest {
		m.asMaster.contestedAt = now
	}
	return now.Sub(m.asMaster.contestedAt) >= wait
}
