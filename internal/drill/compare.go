package drill

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/internal/util/phrase"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// hearingTimeout is how long a new director process may need to hear from the other nodes.
const hearingTimeout = 5 * time.Second

// directorStatus returns the latest status of another node, unless that node is silent.
func directorStatus(s api.Status, name string) (found api.DirectorStatus, heard bool) {
	for _, d := range s.Directors {
		if d.Node != name || d.Silent {
			continue
		}
		if !heard || d.Known < found.Known { // the run that is known for the shortest time is the newest
			found, heard = d, true
		}
	}
	return found, heard
}

// routerStatus returns the status of the virtual router with this name.
func routerStatus(s api.Status, name string) (api.RouterStatus, bool) {
	return slicesx.Find(s.Routers, func(r api.RouterStatus) bool { return r.Name == name })
}

// Disturbance describes an event that is not part of the drill but invalidates the measurement. It returns an empty
// string if there was none.
func Disturbance(before, now api.Status) string {
	// A new director process may not have heard from the other nodes yet.
	begun := now.Process(supervisor.Director).Since
	sameProcess := before.Process(supervisor.Director).Since.Equal(begun)
	justStarted := now.At.Sub(begun) < hearingTimeout
	for _, was := range before.Directors {
		if was.Silent || justStarted {
			continue
		}
		current, heard := directorStatus(now, was.Node)
		if !heard {
			return was.Node + " fell silent"
		}
		if sameProcess && current.Known < was.Known {
			return was.Node + " was restarted"
		}
	}
	for _, was := range before.Routers {
		current, exists := routerStatus(now, was.Name)
		if !exists {
			return "the configuration was changed"
		}
		for _, t := range current.Trackers {
			wasNotDown := func(old api.TrackerStatus) bool {
				return old.Name == t.Name && old.State != api.HealthDown
			}
			if t.State == api.HealthDown && slices.ContainsFunc(was.Trackers, wasNotDown) {
				return fmt.Sprintf("the tracker %s of %s went down", t.Name, was.Name)
			}
		}
	}
	if now.Config.Digest != before.Config.Digest {
		return "the configuration was changed"
	}
	return ""
}

// otherFault describes a tracker or link that failed on any node during the drill, for a reason other than the drill.
// It returns an empty string if there was none.
func (d *Drill) otherFault(run *runState, all []api.OtherEvents) string {
	for _, node := range all {
		if node.Node == d.Plan.Node && d.Fault.Deafens {
			continue
		}
		for _, e := range node.Events {
			if e.At.Before(run.record.Began) {
				continue
			}
			name := config.TrackerOf(e.Subject)
			upToDown := e.From == string(api.HealthUp) && e.To == string(api.HealthDown)
			healthDown := e.Kind == journal.KindHealth && upToDown
			transition := e.Kind == journal.KindTransition
			linkDown := transition && e.Reason == string(vrrp.ReasonLinkDown)
			byTracker := transition && e.Reason == string(vrrp.ReasonTracker)
			sharedCable := d.Fault.Deafens && run.nearStep(e.At)
			switch {
			case healthDown && name != "":
				return fmt.Sprintf("the tracker %s went down on %s", name, node.Node)
			case byTracker && e.From != string(vrrpstate.Init):
				return fmt.Sprintf("a tracker of %s went down on %s", e.Subject, node.Node)
			case linkDown && node.Node != d.Plan.Node && !sharedCable:
				return fmt.Sprintf("the link of %s went down on %s", e.Subject, node.Node)
			}
		}
	}
	return ""
}

// leftElection describes another node that took part in an election before the drill and no longer does, or returns an
// empty string. Without a pair key there are no events of that node, so its status is all that a drill can go by.
func leftElection(before, now api.Status) string {
	for _, was := range before.Directors {
		current, _ := directorStatus(now, was.Node)
		for _, r := range current.Routers {
			tookPart := func(old api.PeerRouter) bool { return old.Name == r.Name && old.State != vrrpstate.Init }
			if r.State == vrrpstate.Init && slices.ContainsFunc(was.Routers, tookPart) {
				return fmt.Sprintf("%s left the election of %s%s", was.Node, r.Name, phrase.IfSet(" (%s)", r.Hindrance))
			}
		}
	}
	return ""
}

// nearStep reports whether the fault started or ended at about this time. If two nodes share a cable, the other node's
// link goes down together with this node's link.
func (run *runState) nearStep(at time.Time) bool {
	const about = 2 * time.Second
	return slices.ContainsFunc(run.moments, func(m Moment) bool {
		return at.Sub(m.At).Abs() < about
	})
}

// Left describes what differs from the state before the drill. It returns an empty string if nothing does.
func Left(p Plan, before, now api.Status) string {
	unrestored := rolesNotRestored(p, before, now)
	for _, was := range before.Directors {
		_, heard := directorStatus(now, was.Node)
		fellSilent := !heard && !was.Silent
		if fellSilent {
			unrestored = append(unrestored, was.Node+" is silent")
		}
	}
	if !now.Pair.Well() {
		unrestored = append(unrestored, now.Pair.Text)
	}
	return strings.Join(unrestored, "; ")
}

// rolesNotRestored lists the virtual routers whose role on this node differs from the one before the drill.
func rolesNotRestored(p Plan, before, now api.Status) (unrestored []string) {
	for _, was := range before.Routers {
		want := was.State
		if slices.Contains(p.Stays, was.Name) {
			want = vrrpstate.Backup
		}
		current, exists := routerStatus(now, was.Name)
		switch {
		case !exists || current.State == want:
		case current.State == vrrpstate.Init:
			unrestored = append(unrestored, fmt.Sprintf("%s has not rejoined the election for %s", now.Node, was.Name))
		default:
			text := fmt.Sprintf("%s is %s for %s, but should be %s", now.Node, current.State, was.Name, want)
			unrestored = append(unrestored, text)
		}
	}
	return unrestored
}
