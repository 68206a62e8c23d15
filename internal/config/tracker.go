package config

import (
	"fmt"
	"hash/fnv"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// Kinds of trackers.
const (
	TrackInterface = "interface"
	TrackScript    = "script"
	TrackFile      = "file"
	TrackNumber    = "number"
	TrackProcess   = "process"
	TrackPing      = "ping"
	TrackARP       = "arp"
	TrackService   = "service"
	TrackCheck     = "check"
)

// Tracker is a condition that a virtual router depends on.
type Tracker struct {
	Kind string // one of the constants above, such as TrackInterface
	// Subject is the name of an interface, process or service, a path, an address, a script without
	// its arguments, or a check with its destination.
	Subject string
	// Label is the name that the operator gave, or empty.
	Label string
	// Weight changes the priority, -254..254. With zero, the router is not eligible while the tracker
	// is down.
	Weight int
	// Leader is true if the tracker is meant to be up on one node only. It then has a Check, and no weight.
	Leader bool
	// Polled is true if a process tracker has the setting every, and so only looks for its process at that interval.
	Polled bool
	// OfProxy is true if the tracker is one of those that the proxy setting stands for.
	OfProxy bool
	// UpDelay and DownDelay debounce an interface, 0..255s.
	UpDelay, DownDelay time.Duration
	// Check is nil for interfaces and services. Its Type is defined in package healthcheck or in package track.
	Check *Check
	// Address is the destination of the check, if it has one.
	Address netip.Addr
}

// Name returns the name of the tracker in messages.
func (t Tracker) Name() string {
	if t.Label != "" {
		return t.Label
	}
	switch t.Kind {
	case TrackPing, TrackARP:
		return "gateway " + t.Subject + " by " + t.Kind
	case TrackNumber:
		return "number in " + t.Subject
	case TrackCheck:
		return t.Subject
	}
	return t.Kind + " " + t.Subject
}

// Target returns the name of the tracker's check, or an empty string if it has none. Trackers with the same check share
// this name.
func (t Tracker) Target() string {
	if t.Check == nil {
		return ""
	}
	h := fnv.New32a()
	fmt.Fprintf(h, "%s %s", t.Address, t.Check.Identity())
	if t.Leader {
		fmt.Fprint(h, " leader")
	}
	return fmt.Sprintf("track %s #%08x", t.Name(), h.Sum32())
}

// ID returns the name of the tracker in the record of the trackers that were up. Trackers of
// different things have different IDs.
func (t Tracker) ID() string {
	if t.Check == nil {
		return t.Kind + " " + t.Subject
	}
	return t.Target()
}

// TrackerOf returns the name of the tracker that a target belongs to, or an empty string if it belongs to no tracker.
func TrackerOf(target string) string {
	name, tracked := strings.CutPrefix(target, "track ")
	if !tracked {
		return ""
	}
	name, _, numbered := strings.CutLast(name, " #")
	if !numbered {
		return ""
	}
	return name
}

// Factor returns the effect of the tracker on a priority, without its state.
func (t Tracker) Factor() track.Factor {
	f := track.Factor{
		Name:           t.Name(),
		Weight:         t.Weight,
		NumberFromFile: t.Kind == TrackNumber,
		Server:         t.OfServer(),
		Process:        t.Kind == TrackProcess,
		OfProxy:        t.OfProxy,
		SetByOperator:  t.Kind == TrackFile || t.Kind == TrackNumber,
	}
	if t.checksServer() {
		f.Port = t.Check.Port
		f.OnlyConnects = t.OnlyFindsServer()
	}
	return f
}

// ChangesPriority reports whether the tracker changes the priority, rather than deciding eligibility.
func (t Tracker) ChangesPriority() bool { return t.Weight != 0 || t.Kind == TrackNumber }

// OfServer reports whether the tracker watches a server on this host. While such a tracker is down, clients are not
// served. A check of another host shows only that the network works, and a script may test anything.
func (t Tracker) OfServer() bool {
	checksThisHost := t.Kind == TrackCheck && t.Address.IsLoopback()
	return t.Kind == TrackProcess || checksThisHost
}

// DecidesService reports whether clients of a virtual router are not served while one of its trackers is down. If the
// router has a check of a server without a weight, a tracker with a weight only chooses the better node.
func (c *Config) DecidesService(v VRRP, t Tracker) bool {
	if !t.OfServer() {
		return false
	}
	if t.Weight == 0 {
		return true
	}
	required := func(other Tracker) bool { return other.checksServer() && other.Weight == 0 }
	return !slices.ContainsFunc(c.Trackers(v), required)
}

// LeaderTracker returns the first of the trackers that has leader = true.
func LeaderTracker(trackers []Tracker) (Tracker, bool) {
	return slicesx.Find(trackers, func(t Tracker) bool { return t.Leader })
}

// FollowsLeader reports whether a tracker of a virtual router, or of its group, has leader = true.
func (c *Config) FollowsLeader(v VRRP) bool {
	_, found := LeaderTracker(c.Trackers(v))
	return found
}

// OnlyPrefers reports whether the named one of a router's trackers has a weight, and asks a server that another one
// requires. It then tells healthy nodes apart, such as a primary and a replica, so it is normal for it to be down.
func OnlyPrefers(trackers []Tracker, name string) bool {
	t, _ := slicesx.Find(trackers, func(t Tracker) bool { return t.Name() == name })
	if t.Kind != TrackCheck || t.Weight == 0 {
		return false
	}
	return slices.ContainsFunc(trackers, func(other Tracker) bool {
		required := other.Kind == TrackCheck && other.Weight == 0
		return required && other.Address == t.Address && other.Check.Port == t.Check.Port
	})
}

// checksServer reports whether the tracker sends requests to a server on this host.
func (t Tracker) checksServer() bool { return t.Kind == TrackCheck && t.OfServer() }

// OnlyFindsServer reports whether the tracker only looks for a server, by the name of its process or by an open TCP
// port. That is expected to succeed on every node. Any other tracker may be down on purpose, such as on the replica of
// a database, or on a node that a file drains.
func (t Tracker) OnlyFindsServer() bool {
	onlyConnects := t.Kind == TrackCheck && t.Check.Type == "tcp" && t.Check.Options == ""
	return t.Kind == TrackProcess || onlyConnects || t.OfProxy
}

// KnowsServers reports whether a [[vrrp]] block has a check or a service that shows whether its clients are served. A
// process tracker does not count, because a process might run without listening on the VIP.
func (c *Config) KnowsServers(v VRRP) bool {
	ofRouter := func(s Service) bool { return s.VRRP == v.Name }
	hasCheck := slices.ContainsFunc(c.Trackers(v), Tracker.checksServer)
	return hasCheck || slices.ContainsFunc(c.Services, ofRouter)
}

// String describes the tracker on one line.
func (t Tracker) String() string {
	parts := []string{t.Name()}
	if t.Weight != 0 {
		parts = append(parts, fmt.Sprintf("weight %+d", t.Weight))
	}
	if t.Leader {
		parts = append(parts, "leader")
	}
	if t.UpDelay != 0 || t.DownDelay != 0 {
		parts = append(parts, fmt.Sprintf("down after %s, up after %s",
			phrase.Duration(t.DownDelay, phrase.Exact), phrase.Duration(t.UpDelay, phrase.Exact)))
	}
	if t.Check != nil {
		parts = append(parts, t.Check.String())
	}
	return strings.Join(parts, ", ")
}
