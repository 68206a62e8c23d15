package director

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"slices"
	"syscall"
	"time"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/daemon/apply"
	"github.com/haldir-lb/haldir/internal/daemon/desired"
	"github.com/haldir-lb/haldir/internal/linux/netif"
	"github.com/haldir-lb/haldir/internal/peer"
	"github.com/haldir-lb/haldir/internal/track"
	"github.com/haldir-lb/haldir/internal/util/safetext"
	"github.com/haldir-lb/haldir/internal/util/statefile"
	"github.com/haldir-lb/haldir/ipvsctl"
	"github.com/haldir-lb/haldir/vrrp"
)

const (
	// lackIntervals is how many advertisement intervals a lack has to last before it changes the priority. A
	// backup waits as long for a silent master.
	lackIntervals = 3
	// retryEvery is how often a master finds out whether it still lacks something. The applier retries at the same
	// rate.
	retryEvery = time.Second
)

// lacks records what this host lacks to serve each virtual router, such as an interface or a kernel module. It is keyed
// by block name. If a lack persists, the virtual router becomes a last resort: this node is its master only if no node
// without a lack can be master; see track.Lack.
type lacks map[string]*track.LackRecord

// updateLacks compares the needs of all virtual routers with the host. It returns the time at which the priorities
// change even without an event. Zero means never.
func (d *Director) updateLacks(now time.Time) (next time.Time) {
	outcome, changed := d.applier.Outcome(), false
	for i := range d.config.VRRP {
		v := &d.config.VRRP[i]
		if v.Priority == 0 {
			continue
		}
		found, record := d.findLack(v, &outcome), d.lacks[v.Name]
		if record == nil {
			if found.What == "" {
				continue
			}
			record = new(track.LackRecord)
			d.lacks[v.Name] = record
		}
		found.What = safetext.Line(found.What, peer.MaxReason)
		if found.What == "" && record.Counts() && !d.hasEnded(v, record.Lack, &outcome) {
			found = record.Lack
		}
		before, patience := record.Counts(), lackIntervals*v.Interval
		if found.Tried || !found.Address.IsValid() { // wait for two more attempts
			patience = max(patience, 3*retryEvery)
		}
		record.See(now, found, patience)
		changed = changed || record.Counts() != before
		due, _ := record.Deadline()
		next = desired.Earlier(next, due)
		if found.Tried && d.roleOf(v).Holds() {
			next = desired.Earlier(next, now.Add(retryEvery))
		}
	}
	if changed {
		d.saveLacks()
	}
	return next
}

// findLack returns what this host is known to lack to serve a virtual router.
func (d *Director) findLack(v *config.VRRP, outcome *apply.Outcome) track.Lack {
	for _, a := range d.index().elsewhere[v.Name] {
		if d.links.synced && !d.links.exist[a.Interface] {
			return track.Lack{What: a.Interface + " does not exist", Address: a.Prefix.Addr()}
		}
	}
	for _, f := range outcome.Addresses.Failed {
		if f.Op != "adding" || !d.index().holds(v.Name, f.Address) {
			continue
		}
		what := fmt.Sprintf("cannot add %s: %v", f.Address.Prefix, f.Err)
		if errors.Is(f, netif.ErrNoInterface) {
			what = f.Address.Interface + " does not exist"
		}
		return track.Lack{What: what, Address: f.Address.Prefix.Addr(), Tried: true}
	}
	if lack := d.findServiceLack(v, outcome); lack.What != "" {
		return lack
	}
	if routing := desired.Routing(*v); !routing.Empty() {
		for _, f := range outcome.Routing.Failed {
			if f.Op == "adding" && routing.Has(f.What) {
				return track.Lack{What: fmt.Sprintf("cannot add %s: %v", f.What, f.Err), Tried: true, Minor: true}
			}
		}
		if lasts(outcome.RoutingErr) {
			return track.Lack{What: fmt.Sprintf("cannot set routes and rules: %v", outcome.RoutingErr), Tried: true, Minor: true}
		}
	}
	balances := func(s config.Service) bool { return s.VRRP == v.Name }
	if _, refused := errors.AsType[*netif.SysctlError](outcome.SysctlErr); refused && (v.VMAC || slices.ContainsFunc(d.config.Services, balances)) {
		return track.Lack{What: "cannot set kernel parameters", Minor: true} // the status shows the error as a problem
	}
	return track.Lack{}
}

// lasts reports whether an error is more than a delay of the kernel.
func lasts(err error) bool { return err != nil && !errors.Is(err, context.DeadlineExceeded) }

// findServiceLack returns what this host lacks for the services of a virtual router.
func (d *Director) findServiceLack(v *config.VRRP, outcome *apply.Outcome) track.Lack {
	if outcome.TableErr == nil && outcome.MarkErr == nil && len(outcome.Table.Failed) == 0 && len(outcome.NoSchedulers) == 0 {
		return track.Lack{}
	}
	for _, s := range d.config.Services {
		switch {
		case s.VRRP != v.Name:
			continue
		case errors.Is(outcome.TableErr, ipvsctl.ErrUnavailable):
			return track.Lack{What: "the kernel has no ip_vs"}
		case errors.Is(outcome.TableErr, syscall.EPERM):
			return track.Lack{What: "haldir lacks the privilege to change the IPVS table"}
		case slices.Contains(outcome.NoSchedulers, s.Scheduler):
			return track.Lack{What: fmt.Sprintf("the kernel has no scheduler %s for service %s", s.Scheduler, s.Name)}
		case s.FWMark != 0 && lasts(outcome.MarkErr):
			return track.Lack{What: fmt.Sprintf("cannot mark packets for service %s: %v", s.Name, outcome.MarkErr), Tried: true}
		}
		keys := desired.ServiceKeys(s)
		for _, f := range outcome.Table.Failed {
			refused := errors.Is(f, ipvsctl.ErrNoModule) || errors.Is(f, ipvsctl.ErrNoTunnel) || errors.Is(f, syscall.EPERM)
			if refused && slices.Contains(keys, f.Op.Service.Key) {
				return track.Lack{What: fmt.Sprintf("the kernel cannot load service %s: %v", s.Name, f.Err), Tried: true}
			}
		}
	}
	return track.Lack{}
}

// hasEnded reports whether a lack that findLack no longer returns has really ended. It returns false while
// that is unknown: just after the start of this director, or on a backup if only a master can find the lack.
func (d *Director) hasEnded(v *config.VRRP, l track.Lack, outcome *apply.Outcome) bool {
	if l.Tried {
		role := d.roleOf(v)
		return role.State == vrrp.Master && outcome.At.After(role.MasterSince)
	}
	return d.knowsHost(outcome)
}

// knowsHost reports whether this director has read the interfaces and the IPVS table of the host.
func (d *Director) knowsHost(outcome *apply.Outcome) bool {
	return d.links.synced && !outcome.At.IsZero()
}

// roleOf returns the role of a block. The block's IPv4 and IPv6 routers have the same role.
func (d *Director) roleOf(v *config.VRRP) desired.Role {
	return d.roles.of[config.RouterName(v.Name, v.Six())]
}

// lackOf returns what makes a virtual router a last resort; empty if nothing does.
func (d *Director) lackOf(v config.VRRP) string {
	for _, record := range movingWith(d, d.lacks, v) {
		if why := record.Why(); why != "" {
			return why
		}
	}
	return ""
}

// tryAgain forgets failed attempts to serve. It is called when an interface or the configuration has changed. It also
// forgets virtual routers that are no longer configured.
func (l lacks) tryAgain(c *config.Config) {
	for name, record := range l {
		record.Tried = false
		if !slices.ContainsFunc(c.VRRP, func(v config.VRRP) bool { return v.Name == name }) {
			delete(l, name)
		}
	}
}

func (d *Director) lacksPath() string { return filepath.Join(d.RunDir, "lacks.json") }

// saveLacks saves what makes this node a last resort. Without the file, a director that replaces this one would
// raise the priorities until it finds the lacks again, and the roles would move twice.
func (d *Director) saveLacks() {
	counting := make(map[string]track.Lack)
	for name, record := range d.lacks {
		if record.Counts() {
			counting[name] = record.Lack
		}
	}
	if err := saveOrRemove(d.lacksPath(), len(counting) > 0, counting); err != nil {
		d.Log.Error("cannot save what this host lacks", "error", err)
	}
}

// loadLacks loads what made this node a last resort when the previous director died.
func (d *Director) loadLacks() {
	var saved map[string]track.Lack
	d.setAsideDamaged("the priorities of this node may be too high until it has examined the host again", statefile.Load(d.lacksPath(), &saved))
	for name, l := range saved {
		d.lacks[name] = new(track.LackRecord)
		d.lacks[name].See(time.Now(), l, 0)
	}
}
