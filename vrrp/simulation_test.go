package vrrp

import (
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"time"
)

// simulation is a segment of Machines in simulated time. Events of the same instant happen
// in the order of the nodes.
type simulation struct {
	start, now time.Time
	wire       wire
	nodes      map[string]*simNode
	groups     [][]string // the parts of a partitioned network; nil if all nodes are connected
	delay      time.Duration
	flying     []flight // in the order of arrival
	lines      []string
	repeated   int // how often the last line was repeated
	lastSend   string
	lastAt     time.Duration
}

type simNode struct {
	name      string
	cfg       RouterConfig
	source    netip.Addr
	m         *Machine // nil while the node is not running
	known     Resume   // what the node knew when it crashed
	sentAt    time.Time
	awakeFrom time.Time // when the node's stall or suspension ends
	inbox     []Packet  // received while stalled
	inboxFrom []netip.Addr
	behind    time.Duration // how far its clock is behind, because it stood still during suspensions
	slept     time.Duration // the part of behind that the Machine does not know of yet
}

// flight is a datagram on its way.
type flight struct {
	at     time.Time
	to     *simNode
	from   netip.Addr
	packet Packet
}

// wire is the protocol variant that the nodes of a simulation use.
type wire struct {
	name    string
	group   netip.Addr
	network [16]byte // the addresses of the nodes, which differ only in the last octet
	cfg     func(priority uint8) RouterConfig
}

// wires are all variants. The state machine behaves the same with each of them.
var wires = []wire{
	{"version 3 over IPv4", Group, netip.MustParseAddr("::ffff:198.51.100.0").As16(), config},
	{"version 3 over IPv6", Group6, netip.MustParseAddr("fe80::").As16(), config6},
	{"version 2", Group, netip.MustParseAddr("::ffff:198.51.100.0").As16(), config2},
}

func (w wire) source(node int) netip.Addr {
	a := w.network
	a[15] = byte(node)
	return netip.AddrFrom16(a).Unmap()
}

func newSimulation(w wire) *simulation {
	now := time.Date(2020, 1, 1, 0, 0, 0, 0, time.UTC)
	return &simulation{start: now, now: now, wire: w, nodes: map[string]*simNode{}}
}

// command carries out one line:
//
//	node NAME priority=N [interval=D] [preempt=no] [delay=D]   add a node that is not running
//	start NAME            Startup
//	stop NAME             planned stop
//	handover NAME         hand over on request
//	crash NAME            end without a last advert
//	resume NAME           restart with what the node knew when it crashed
//	stall NAME D          do not run the process for that long; received packets wait
//	sleep NAME D          suspend the machine: its clock stands still, and packets to it are lost
//	pause NAME D          like sleep, but by a hypervisor: the Machine is not told, and packets wait
//	down NAME, up NAME    the link
//	set NAME priority=N   change parameters of a running node
//	partition A,B C       cut the segment into these groups
//	heal
//	delay D               deliver datagrams after that time instead of at once
//	run D                 let time pass
func (s *simulation) command(words []string) error {
	verb, args := words[0], words[1:]
	switch verb {
	case "run":
		return s.withDuration(args, 0, s.run)
	case "delay":
		return s.withDuration(args, 0, func(d time.Duration) { s.delay = d })
	case "heal":
		s.groups = nil
		return nil
	case "partition":
		s.groups = nil
		for _, group := range args {
			s.groups = append(s.groups, strings.Split(group, ","))
		}
		return nil
	case "node":
		number := len(s.nodes) + 1
		n := &simNode{name: args[0], cfg: s.wire.cfg(100), source: s.wire.source(number)}
		n.cfg.Name = args[0]
		s.nodes[n.name] = n
		return n.set(args[1:])
	}
	if len(args) == 0 || s.nodes[args[0]] == nil {
		return fmt.Errorf("no such node or command")
	}
	n := s.nodes[args[0]]
	switch verb {
	case "start", "resume":
		n.m = NewMachine(n.cfg, n.source, s.clock(n))
		ev := Event{Kind: EventStart, Reason: ReasonStart}
		if verb == "resume" {
			n.known.Silent = s.now.Sub(n.sentAt)
			ev = Event{Kind: EventResume, Resume: &n.known}
		}
		s.step(n, ev)
	case "stop":
		s.step(n, Event{Kind: EventStop, Reason: ReasonShutdown})
	case "handover":
		s.step(n, Event{Kind: EventHandover})
	case "down":
		s.step(n, Event{Kind: EventFault, Reason: ReasonLinkDown})
	case "up":
		settled := s.clock(n).Add(carrierSettle)
		s.step(n, Event{Kind: EventStart, Reason: ReasonLinkUp, Settled: settled})
	case "crash":
		n.known.State, n.known.Since, _ = n.m.State()
		n.known.Master, n.known.MasterInterval = n.m.Master()
		n.known.Ceded = n.m.Ceded()
		n.m = nil
		s.record(n.name + " crashes")
	case "stall":
		return s.withDuration(args, 1, func(d time.Duration) {
			n.awakeFrom = s.now.Add(d)
			s.record(n.name + " stalls")
		})
	case "sleep":
		return s.withDuration(args, 1, func(d time.Duration) {
			n.awakeFrom = s.now.Add(d)
			n.behind = n.behind + d
			n.slept = d
			s.record(n.name + " sleeps")
		})
	case "pause":
		return s.withDuration(args, 1, func(d time.Duration) {
			n.awakeFrom = s.now.Add(d)
			n.behind = n.behind + d
			s.record(n.name + " is paused")
		})
	case "set":
		if err := n.set(args[1:]); err != nil {
			return err
		}
		s.step(n, Event{Kind: EventConfigure, Config: &n.cfg})
	default:
		return fmt.Errorf("no such command")
	}
	return nil
}

// withDuration parses args[i] as a duration, and passes it to fn.
func (s *simulation) withDuration(args []string, i int, fn func(time.Duration)) error {
	if len(args) <= i {
		return fmt.Errorf("a duration is missing")
	}
	d, err := time.ParseDuration(args[i])
	if err != nil {
		return err
	}
	fn(d)
	return nil
}

func (n *simNode) set(options []string) error {
	for _, option := range options {
		key, value, _ := strings.Cut(option, "=")
		var err error
		switch key {
		case "priority":
			n.cfg.Priority, err = parsePriority(value)
		case "ineligible":
			n.cfg.Ineligible = Reason(value)
		case "interval":
			n.cfg.Interval, err = time.ParseDuration(value)
		case "delay":
			n.cfg.PreemptDelay, err = time.ParseDuration(value)
		case "backup":
			n.cfg.BackupPriority, err = parsePriority(value)
		case "reclaim_below":
			n.cfg.ReclaimBelow, err = parsePriority(value)
		case "delay_after_stall":
			n.cfg.DelayAfterStall = value != "no"
		case "preempt":
			n.cfg.Preempt = value != "no"
		default:
			err = fmt.Errorf("no such option")
		}
		if err != nil {
			return fmt.Errorf("%s: %w", option, err)
		}
	}
	return n.cfg.Validate()
}

func parsePriority(text string) (uint8, error) {
	p, err := strconv.ParseUint(text, 10, 8)
	return uint8(p), err
}

// run advances the time from event to event.
func (s *simulation) run(d time.Duration) {
	until := s.now.Add(d)
	for {
		next := until
		var who *simNode
		for _, name := range slices.Sorted(maps.Keys(s.nodes)) {
			n := s.nodes[name]
			at, ok := n.nextWakeup()
			if !ok || at.After(next) {
				continue
			}
			if who == nil || at.Before(next) {
				next, who = at, n
			}
		}
		datagramComesFirst := len(s.flying) > 0 && !s.flying[0].at.After(next)
		if datagramComesFirst {
			f := s.flying[0]
			s.flying = s.flying[1:]
			s.now = f.at
			s.deliver(f)
			continue
		}
		s.now = next
		if who == nil {
			return
		}
		s.wake(who)
	}
}

// nextWakeup returns when a node has something to do.
func (n *simNode) nextWakeup() (time.Time, bool) {
	if n.m == nil {
		return time.Time{}, false
	}
	at, ok := n.m.Deadline()
	at = at.Add(n.behind)
	dueWhileStalled := ok && at.Before(n.awakeFrom)
	if len(n.inbox) > 0 || dueWhileStalled {
		return n.awakeFrom, true
	}
	return at, ok
}

// wake handles what was received, and then what is due, as the Speaker does.
func (s *simulation) wake(n *simNode) {
	inbox, from := n.inbox, n.inboxFrom
	n.inbox, n.inboxFrom = nil, nil
	for i := range inbox {
		s.step(n, Event{Kind: EventPacket, From: from[i], Packet: &inbox[i]})
	}
	s.reportSuspension(n)
	actions := n.m.Advance(s.clock(n))
	s.perform(n, actions)
}

func (s *simulation) step(n *simNode, ev Event) {
	if n.m != nil {
		s.reportSuspension(n)
		actions := n.m.Step(s.clock(n), ev)
		s.perform(n, actions)
	}
}

// clock returns the time of a node's own clock.
func (s *simulation) clock(n *simNode) time.Time { return s.now.Add(-n.behind) }

// reportSuspension reports a suspension to a Machine. It must be called before any other event.
func (s *simulation) reportSuspension(n *simNode) {
	if d := n.slept; d > 0 {
		n.slept = 0
		actions := n.m.Step(s.clock(n), Event{Kind: EventWake, Slept: d})
		s.perform(n, actions)
	}
}

// perform carries out a copy of the actions, because delivering an advert can cause further actions.
func (s *simulation) perform(n *simNode, actions []Action) {
	for _, a := range slices.Clone(actions) {
		switch a.Kind {
		case ActionSend:
			n.sentAt = s.now
			s.send(n, a.Message)
		case ActionTransition:
			t := a.Transition
			s.record(fmt.Sprintf("%s %v to %v: %s", n.name, t.From, t.To, t.Reason))
		}
	}
}

func (s *simulation) send(from *simNode, message []byte) {
	s.recordSend(fmt.Sprintf("%s sends %d", from.name, message[priorityStart]))
	for _, name := range slices.Sorted(maps.Keys(s.nodes)) {
		to := s.nodes[name]
		if to == from || to.m == nil || !s.connected(from.name, name) {
			continue
		}
		var p Packet
		d := &Datagram{Source: from.source, Destination: s.wire.group, TTL: 255, Payload: message}
		if reason := p.ParseFor(&to.cfg, d); reason != Accepted {
			s.record(fmt.Sprintf("%s drops: %v", name, reason))
			continue
		}
		s.flying = append(s.flying, flight{at: s.now.Add(s.delay), to: to, from: from.source, packet: p})
	}
}

// deliver hands a datagram to a node, or to its queue while it is stalled.
func (s *simulation) deliver(f flight) {
	if s.now.Before(f.to.awakeFrom) {
		if f.to.slept > 0 {
			return // a suspended machine loses its packets
		}
		f.to.inbox = append(f.to.inbox, f.packet)
		f.to.inboxFrom = append(f.to.inboxFrom, f.from)
		return
	}
	s.step(f.to, Event{Kind: EventPacket, From: f.from, Packet: &f.packet})
}

func (s *simulation) connected(a, b string) bool {
	if s.groups == nil {
		return true
	}
	for _, group := range s.groups {
		if slices.Contains(group, a) && slices.Contains(group, b) {
			return true
		}
	}
	return false
}

func (s *simulation) record(what string) {
	s.endRepetition()
	elapsed := s.now.Sub(s.start)
	s.lines = append(s.lines, fmt.Sprintf("%v %s", elapsed, what))
}

// recordSend combines consecutive adverts into one line.
func (s *simulation) recordSend(what string) {
	if what == s.lastSend {
		s.repeated++
		s.lastAt = s.now.Sub(s.start)
		return
	}
	s.record(what)
	s.lastSend = what
}

func (s *simulation) endRepetition() {
	if s.repeated > 0 {
		s.lines[len(s.lines)-1] += fmt.Sprintf(", %d more until %v", s.repeated, s.lastAt)
	}
	s.repeated, s.lastSend = 0, ""
}

func (s *simulation) take() []string {
	s.endRepetition()
	lines := s.lines
	s.lines = nil
	return lines
}
