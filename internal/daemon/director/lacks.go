package director

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/daemon/eligibility"
	"github.com/haldir-lb/haldir/internal/daemon/nodeview"
	"github.com/haldir-lb/haldir/internal/daemon/notify"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peermsg"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/timex"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// lackIntervals is how many advertisement intervals a lack has to last before it changes the priority. A
	// backup waits as long for a silent master.
	lackIntervals = vrrpstate.MasterDownIntervals
	// retryInterval is how often a master finds out whether it still lacks something. The applier retries at the same
	// rate.
	retryInterval = time.Second
)

// lackRecords maps the name of a [[vrrp]] block to the record of its lack. A lack is a missing prerequisite, such as an
// interface or a kernel module, without which this host cannot serve the block; see track.Lack. If a lack persists, the
// virtual router becomes a last resort: this node is its master only if no node without a lack can be master.
type lackRecords map[string]*track.LackRecord

// hostFacts holds the inputs from which the lacks of this host are found.
type hostFacts struct {
	nodeview.View
	links   *links
	outcome apply.Outcome // the applier's latest result; zero before its first one
}

// hostFacts adds the interfaces and the last outcome of the applier to a view.
func (d *Director) hostFacts(v nodeview.View) hostFacts {
	return hostFacts{View: v, links: &d.links, outcome: d.host.applier.Outcome()}
}

// update compares the needs of all virtual routers with the host. It returns the time at which the priorities
// change even without an event. Zero means never.
func (l lackRecords) update(h hostFacts, now time.Time) (next time.Time) {
	for i := range h.Config.VRRP {
		v := &h.Config.VRRP[i]
		if !v.RunsHere() {
			continue
		}
		found := h.findLack(v)
		record := l[v.Name]
		if record == nil {
			if found.What == "" {
				continue
			}
			record = new(track.LackRecord)
			l[v.Name] = record
		}
		found.What = safetext.Line(found.What, peermsg.MaxReason)
		vanished := found.What == "" && record.Counts()
		if vanished && !h.hasEnded(v, record.Lack) {
			found = record.Lack
		}

		gracePeriod := lackIntervals * v.Interval
		foundByApplier := found.Tried || !found.Address.IsValid()
		if foundByApplier { // wait for two more of its attempts
			gracePeriod = max(gracePeriod, 3*retryInterval)
		}
		record.See(now, found, gracePeriod)
		due, _ := record.Deadline()
		next = timex.Earlier(next, due)
		if found.Tried && h.RoleOf(v).Holds() {
			next = timex.Earlier(next, now.Add(retryInterval))
		}
	}
	return next
}

// findLack returns what this host is known to lack to serve a virtual router.
func (h *hostFacts) findLack(v *config.VRRP) track.Lack {
	if lack := h.findAddressLack(v); lack.What != "" {
		return lack
	}
	if lack := h.findServiceLack(v.Name); lack.What != "" {
		return lack
	}
	if lack := h.findRoutingLack(v); lack.What != "" {
		return lack
	}
	return h.findSysctlLack(v)
}

// findAddressLack returns why this host cannot hold an address of a virtual router.
func (h *hostFacts) findAddressLack(v *config.VRRP) track.Lack {
	for _, a := range h.Elsewhere[v.Name] {
		if h.links.synced && !h.links.exist[a.Interface] {
			return track.Lack{
				What:    a.Interface + " does not exist",
				Subject: a.Interface,
				Address: a.Prefix.Addr(),
			}
		}
		if up, known := h.links.up[a.Interface]; known && !up {
			return track.Lack{
				What:    a.Interface + " has no carrier",
				Subject: a.Interface,
				Address: a.Prefix.Addr(),
			}
		}
	}
	for _, f := range h.outcome.Addresses.Failed {
		if f.Op != netif.Adding || !h.Holds(v.Name, f.Address) {
			continue
		}
		what := fmt.Sprintf("cannot add %s: %v", f.Address.Prefix, f.Err)
		subject := f.Address.Prefix.Addr().String()
		if errors.Is(f, netif.ErrNoInterface) {
			subject = f.Address.Interface
			what = f.Address.Interface + " does not exist"
		}
		return track.Lack{What: what, Subject: subject, Address: f.Address.Prefix.Addr(), Tried: true}
	}
	return track.Lack{}
}

// findRoutingLack returns why this host cannot set the routes and rules of a virtual router.
func (h *hostFacts) findRoutingLack(v *config.VRRP) track.Lack {
	routing := desired.Routing(*v)
	if routing.Empty() {
		return track.Lack{}
	}
	for _, f := range h.outcome.Routing.Failed {
		if f.Op == netif.Adding && routing.Has(f.What) {
			return track.Lack{
				What:  fmt.Sprintf("cannot add %s: %v", f.What, f.Err),
				Tried: true,
				Minor: true,
			}
		}
	}
	if isLasting(h.outcome.RoutingErr) {
		return track.Lack{
			What:  fmt.Sprintf("cannot set routes and rules: %v", h.outcome.RoutingErr),
			Tried: true,
			Minor: true,
		}
	}
	return track.Lack{}
}

// findSysctlLack returns a lack if the kernel has refused a parameter and the virtual router depends on parameters.
func (h *hostFacts) findSysctlLack(v *config.VRRP) track.Lack {
	_, refused := errors.AsType[*netif.SysctlError](h.outcome.SysctlErr)
	if !refused {
		return track.Lack{}
	}
	ofRouter := func(s config.Service) bool { return s.VRRP == v.Name }
	needsSysctls := v.VMAC || slices.ContainsFunc(h.Config.Services, ofRouter)
	if needsSysctls {
		return track.Lack{What: "cannot set kernel parameters", Minor: true} // the status shows the error as a problem
	}
	return track.Lack{}
}

// isLasting reports whether an error is more than a delay of the kernel.
func isLasting(err error) bool { return err != nil && !errors.Is(err, context.DeadlineExceeded) }

// findServiceLack returns what this host lacks for the services of a block.
func (h *hostFacts) findServiceLack(block string) track.Lack {
	noErrors := h.outcome.TableErr == nil && h.outcome.MarkErr == nil && h.outcome.SNATErr == nil
	allLoaded := len(h.outcome.Table.Failed) == 0 && len(h.outcome.NoSchedulers) == 0
	if noErrors && allLoaded {
		return track.Lack{}
	}
	for _, s := range h.Config.Services {
		switch {
		case s.VRRP != block:
			continue
		case errors.Is(h.outcome.TableErr, ipvsctl.ErrUnavailable):
			return track.Lack{What: "the kernel has no ip_vs", Subject: "ip_vs"}
		case errors.Is(h.outcome.TableErr, syscall.EPERM):
			return track.Lack{What: "haldir lacks the privilege to change the IPVS table", Subject: "ip_vs"}
		case slices.Contains(h.outcome.NoSchedulers, s.Scheduler):
			return track.Lack{
				What:    fmt.Sprintf("the kernel has no scheduler %s for service %s", s.Scheduler, s.Name),
				Subject: s.Name,
			}
		case s.FWMark != 0 && isLasting(h.outcome.MarkErr):
			return track.Lack{
				What:    fmt.Sprintf("cannot mark packets for service %s: %v", s.Name, h.outcome.MarkErr),
				Subject: s.Name,
				Tried:   true,
			}
		case s.SNAT() && isLasting(h.outcome.SNATErr):
			return track.Lack{
				What:    fmt.Sprintf("cannot replace the source for service %s: %v", s.Name, h.outcome.SNATErr),
				Subject: s.Name,
			}
		}
		keys := desired.ServiceKeys(s)
		for _, f := range h.outcome.Table.Failed {
			refused := errors.Is(f, ipvsctl.ErrNoModule) ||
				errors.Is(f, ipvsctl.ErrNoTunnel) ||
				errors.Is(f, syscall.EPERM)
			if refused && slices.Contains(keys, f.Op.Service.Key) {
				return track.Lack{
					What:    fmt.Sprintf("the kernel cannot load service %s: %v", s.Name, f.Err),
					Subject: s.Name,
					Tried:   true,
				}
			}
		}
	}
	return track.Lack{}
}

// hasEnded reports whether a lack that findLack no longer returns has really ended. It returns false while
// that is unknown: just after the start of this director, or on a backup if only a master can find the lack.
func (h *hostFacts) hasEnded(v *config.VRRP, l track.Lack) bool {
	if l.Tried {
		role := h.RoleOf(v)
		triedAgain := h.outcome.At.After(role.MasterSince)
		return role.State == vrrp.Master && triedAgain
	}
	return h.examined()
}

// examined reports whether this director has read the interfaces and the IPVS table of the host.
func (h *hostFacts) examined() bool {
	return h.links.synced && !h.outcome.At.IsZero()
}

// firstReason describes the first lack that makes one of the blocks a last resort. It is empty if there is none.
func (l lackRecords) firstReason(blocks []string) string {
	for _, name := range blocks {
		if record := l[name]; record != nil && record.Why() != "" {
			return record.Why()
		}
	}
	return ""
}

// forgetAttempts forgets failed attempts to serve. It is called when an interface or the configuration has changed. It
// also forgets virtual routers that are no longer configured.
func (l lackRecords) forgetAttempts(c *config.Config) {
	for name, record := range l {
		record.Tried = false
		configured := slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool { return v.Name == name })
		if !configured {
			delete(l, name)
		}
	}
}

// inEffect returns the lacks that make this node a last resort. They are saved, because otherwise a director that
// replaces this one would raise the priorities until it finds the lacks again, and the roles would move twice.
func (l lackRecords) inEffect() map[string]track.Lack {
	all := make(map[string]track.Lack)
	for name, record := range l {
		if record.Counts() {
			all[name] = record.Lack
		}
	}
	return all
}

// resume restores the lacks that the previous director saved; see inEffect.
func (l lackRecords) resume(saved map[string]track.Lack, now time.Time) {
	for name, lack := range saved {
		l[name] = new(track.LackRecord)
		l[name].See(now, lack, 0) // without a grace period, so that it counts at once
	}
}

// currentLacks returns what this host lacks now, by the name of the block. If a block has no addresses and routes, only
// its hooks do something for clients, such as moving an address. So a failed hook of such a block also counts as a
// lack.
func (d *Director) currentLacks(v nodeview.View) map[string]eligibility.Lack {
	all := make(map[string]eligibility.Lack)
	for name, lack := range d.resources.Lacks(v) {
		all[name] = eligibility.Lack{Hindrance: lack}
	}
	for name, record := range d.tracking.lacks {
		if record.What != "" && !record.Minor {
			all[name] = eligibility.Lack{Hindrance: record.Hindrance(), Address: record.Address}
		}
	}
	for i := range v.Config.VRRP {
		block := &v.Config.VRRP[i]
		if !hasOnlyHooks(block) || v.RoleOf(block).State != vrrp.Master {
			continue
		}
		reports := d.hooks.notifier.Reports()
		report := reports[notify.Subject{Name: block.Name}]
		if report.State == notify.Master && report.Problem != "" {
			detail := "the notification of its master failed (" + report.Problem + ")"
			detail = safetext.Line(detail, peermsg.MaxReason)
			failedHook := hindrance.Of(hindrance.Host).Described(detail)
			all[block.Name] = eligibility.Lack{Hindrance: failedHook}
		}
	}
	return all
}

// hasOnlyHooks reports whether a block has hooks, but no addresses, no routes and nothing to move.
func hasOnlyHooks(block *config.VRRP) bool {
	if block.Notify == nil || block.Move != nil {
		return false
	}
	return len(block.VIPs()) == 0 && len(block.Routes) == 0
}
