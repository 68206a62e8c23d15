package director

import (
	"cmp"
	"context"
	"log/slog"
	"reflect"
	"slices"
	"strconv"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/linger"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/resource"
	"github.com/haldir-lb/haldir/internal/daemon/speaker"
	"github.com/haldir-lb/haldir/internal/supervisor"
	"github.com/haldir-lb/haldir/vrrp"
)

// How long a request waits for the speaker. The status must be prompt, and can show the roles as unknown. A planned
// step waits longer, because on a busy host it would otherwise fail halfway.
const (
	speakerTimeout     = time.Second
	speakerStepTimeout = 5 * time.Second
)

// speakerLink holds the settings that were sent to the speaker, and its reports about itself.
type speakerLink struct {
	pid      int // of the speaker that has last introduced itself; zero before that
	requests requests[speaker.State]
	last     speaker.State // the answer to the last request
	numbers  advertNumbers
	blocked  map[string]vrrp.Blocked // which adverts this host's firewall drops, by router

	sent      *speakerSettings            // nil while the speaker lacks its configuration
	standings map[string]speaker.Standing // the priority and eligibility that were last sent, by router
	resume    map[string]vrrp.Resume      // the roles that a new speaker has to continue
	// configAckID is the ID of the status request that was sent right after the last configuration. An answer with
	// this ID or a higher one shows that the speaker has received that configuration.
	configAckID uint64

	insisting []string // the routers that preempt at once; see handover.Node.Insist

	stopped bool  // the speaker has handed over and stopped
	linkErr error // nil until the link to the speaker is closed
}

// speakerSettings holds the settings that have no message of their own. If one changes, the speaker needs a whole
// speaker.Configure.
type speakerSettings struct {
	config        *config.Config
	keys          []vrrp.HMACKey
	maintenance   bool     // all routers leave the election at once
	nonPreempting []string // the routers that wait for a handover instead; see resource.Others.Awaited
	unready       []string // the routers that do not preempt yet; see the function unready
	delayed       []string // the routers that preempt later; see linger.AwaitingMessage
	insisting     []string // the routers that preempt or yield at once, unless they are in nonPreempting
}

// speakerSettings returns the present settings, and whether the speaker needs them.
func (d *Director) speakerSettings(v nodeview.View) (next speakerSettings, needed bool) {
	next = speakerSettings{
		config:      v.Config,
		keys:        d.peerTable.Keys(),
		maintenance: v.Maintenance != nil,
		unready:     unready(v),
		delayed:     linger.AwaitingMessage(v),
		insisting:   slices.Concat(d.speaker.insisting, yielding(v)),
	}
	if !d.resources.Empty() {
		for i := range v.Own {
			name := v.Own[i].Name
			if awaitsHandover(d.resources.Set, name) {
				next.nonPreempting = append(next.nonPreempting, name)
			}
		}
	}

	sent := d.speaker.sent
	if sent == nil {
		return next, true
	}
	if v.Stopping {
		return next, false
	}
	if reloaded := sent.config != next.config; reloaded {
		if !desired.SameRouters(sent.config, next.config) || len(v.Removed) > 0 {
			return next, true
		}
	}
	samePreemption := slices.Equal(sent.nonPreempting, next.nonPreempting) &&
		slices.Equal(sent.unready, next.unready) &&
		slices.Equal(sent.delayed, next.delayed) &&
		slices.Equal(sent.insisting, next.insisting)
	if sent.maintenance != next.maintenance || !samePreemption {
		return next, true
	}
	keysChanged := !reflect.DeepEqual(sent.keys, next.keys)
	return next, keysChanged
}

// awaitsHandover reports whether a router waits for a handover instead of preempting.
func awaitsHandover(resources *resource.Set, router string) bool {
	report := resources.Report(config.Block(router))
	return report.Others.Awaited
}

// standingOf returns the effective priority and the eligibility of a router. A master stays eligible while its
// resources stop, unless it is no longer the leader.
func standingOf(v *nodeview.View, r *vrrp.RouterConfig, resources *resource.Set) speaker.Standing {
	s := speaker.Standing{
		Router:     r.Name,
		Priority:   cmp.Or(v.Priorities[r.Name].Priority, r.Priority),
		Ineligible: v.Ineligible(r.Name),
	}
	mayResignLater := s.Ineligible != "" && s.Ineligible != vrrp.ReasonNotLeader
	if mayResignLater && resources.KeepsRole(*v, r.Name) {
		s.Ineligible = ""
	}
	return s
}

// routersFor returns the virtual routers of this node with their present settings, except the keys.
func routersFor(v nodeview.View, resources *resource.Set) []vrrp.RouterConfig {
	routers := slices.Clone(v.Own)
	for i := range routers {
		r := &routers[i]
		s := standingOf(&v, r, resources)
		r.Priority = s.Priority
		r.Ineligible = s.Ineligible
		if awaitsHandover(resources, r.Name) {
			r.Preempt = false
			r.LastResort = false
		}
	}
	return routers
}

// syncSpeaker tells the speaker what has changed: links, then its configuration or single priorities, and at last the
// stop.
func (d *Director) syncSpeaker(v nodeview.View) {
	s := &d.speaker
	settings, needed := d.speakerSettings(v)
	var down []string
	if needed {
		down = d.links.resend(v.Own)
	}
	for _, l := range d.links.takeUnsent() {
		send(d.Speaker, d.Log, speaker.KindLink, l.Interface, l)
	}
	if needed {
		d.configureSpeaker(v, settings, down)
	}
	s.sent = &settings

	for i := range v.Own {
		standing := standingOf(&v, &v.Own[i], d.resources.Set)
		if standing != s.standings[standing.Router] {
			s.standings[standing.Router] = standing
			send(d.Speaker, d.Log, speaker.KindStanding, standing.Router, standing)
		}
	}

	if d.stop.mayResign && !d.stop.shutdownSent {
		send(d.Speaker, d.Log, speaker.KindShutdown, "", struct{}{})
		d.stop.shutdownSent = true
		timeout := resignTimeout(d.roles.effective())
		resignedBy := v.Now.Add(timeout)
		lingeredBy := d.offers.LingerEnd().Add(stopSlack)
		d.stop.deadline = desired.Later(resignedBy, lingeredBy)
	}
}

// configureSpeaker sends the speaker a whole configuration. The argument down lists the interfaces that are down.
func (d *Director) configureSpeaker(v nodeview.View, settings speakerSettings, down []string) {
	s := &d.speaker
	routers := routersFor(v, d.resources.Set)
	s.standings = make(map[string]speaker.Standing, len(routers))
	for i, r := range routers {
		if slices.Contains(settings.unready, r.Name) {
			routers[i].Preempt = false
		}
		if slices.Contains(settings.delayed, r.Name) {
			routers[i].PreemptDelay = linger.MessageTimeout
		}
		insists := slices.Contains(settings.insisting, r.Name)
		mayPreempt := !slices.Contains(settings.nonPreempting, r.Name)
		if insists && mayPreempt {
			routers[i].Preempt = true
			routers[i].PreemptDelay = 0
		}
		if r.HMAC != nil {
			routers[i].HMAC = &vrrp.HMAC{Mode: r.HMAC.Mode, Keys: settings.keys}
		}
		s.standings[r.Name] = speaker.Standing{
			Router:     r.Name,
			Priority:   r.Priority,
			Ineligible: r.Ineligible,
		}
	}
	numbers := s.numbers.open(d.RunDir, v.Config.UsesHMAC())
	message := speaker.Configure{For: s.pid, Routers: routers, Down: down, Resume: s.resume, Numbers: numbers}
	send(d.Speaker, d.Log, speaker.KindConfigure, "", message)
	s.resume = nil
	s.configAckID = s.requestState(d.Speaker, d.Log)
}

// requestState requests the state of the speaker. It returns the ID of the request, which the answer repeats.
func (s *speakerLink) requestState(link supervisor.Link, log *slog.Logger) uint64 {
	id := s.requests.newID()
	key := strconv.FormatUint(id, 10)
	send(link, log, speaker.KindStatusRequest, key, speaker.StatusRequest{ID: id})
	return id
}

// speakerState returns the state of the speaker's virtual routers. It must not run on the loop.
func (d *Director) speakerState(ctx context.Context, timeout time.Duration) (speaker.State, error) {
	s := &d.speaker
	request := func() uint64 { return s.requestState(d.Speaker, d.Log) }
	return s.requests.await(ctx, &d.eventLoop, "speaker", timeout, request)
}

// firewallDrops reports whether the firewall drops received or sent adverts of any router.
func (s *speakerLink) firewallDrops() (all vrrp.Blocked) {
	for _, b := range s.blocked {
		all.In = all.In || b.In
		all.Out = all.Out || b.Out
	}
	return all
}
