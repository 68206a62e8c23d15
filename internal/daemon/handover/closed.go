package handover

import (
	"context"
	"slices"
	"time"

	"github.com/haldir-lb/haldir/internal/api"
	"github.com/haldir-lb/haldir/internal/api/journal"
	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/hindrance"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
	"github.com/haldir-lb/haldir/internal/vrrpstate"
	"github.com/haldir-lb/haldir/vrrp"
)

// probation is how long after a handover the successor may find that its firewall stops the clients. That takes it two
// inspections. A backup cannot know it if the rules are new, or depend on the virtual address.
const probation = 15 * time.Second

// watchSuccessor takes routers back in the background if their successor reports that it serves nobody: a server
// is down, or a port of clients is closed that was open on this node before the handover.
func (p *Procedures) watchSuccessor(before *Snapshot, routers []config.VRRP) {
	open := make(map[string][]string) // by block name
	for _, r := range before.Inputs.Facts().Routers {
		here := r.At(before.Config.Node)
		open[r.Name] = r.ClientPorts(here.OpenPorts)
	}
	routers = slicesx.Filter(routers, func(v config.VRRP) bool {
		return len(open[config.Block(v.Name)]) > 0 || len(v.Track) > 0
	})
	if len(routers) == 0 {
		return
	}
	// shutOut returns the routers to take back.
	shutOut := func(s Snapshot) []config.VRRP {
		return slicesx.Filter(routers, func(v config.VRRP) bool {
			return s.Roles[v.Name].State == vrrp.Backup && s.masterServesNobody(v, open[config.Block(v.Name)])
		})
	}
	p.env.Go(func() {
		watching, cancel := context.WithTimeout(p.env.Background, probation)
		defer cancel()
		if _, err := p.await(watching, func(s Snapshot) bool { return len(shutOut(s)) > 0 }); err != nil {
			return
		}
		release, err := p.TakeTurn(p.env.Background)
		if err != nil {
			return
		}
		defer release()
		if s, err := p.node.Snapshot(p.env.Background); err == nil {
			p.undoHandover(shutOut(s))
		}
	})
}

// masterServesNobody reports whether the master of a router has one of some ports closed, or a server down that is up
// on this node, and whether this node can replace it. A last resort needs no help: the election replaces it.
func (s *Snapshot) masterServesNobody(v config.VRRP, ports []string) bool {
	intact := !s.Priorities[v.Name].DownServers.Exists() && !s.Inputs.Lacking[config.Block(v.Name)].Exists()
	for _, sender := range s.Alive() {
		r := s.Inputs.RoutersOf(&sender)[v.Name]
		closed := slices.ContainsFunc(ports, r.ClosedPorts.Has)
		lacks := intact && r.Lack.Is(hindrance.ServerDown) && r.Priority != vrrp.LastResort
		if (closed || lacks) && r.State == vrrpstate.Master && s.canTakeBack(v, r.Priority) {
			return true
		}
	}
	return false
}

// undoHandover takes routers back, and reports that.
func (p *Procedures) undoHandover(routers []config.VRRP) {
	if len(routers) == 0 {
		return
	}
	const cause = "the successor does not serve the clients"
	results := slicesx.Map(routers, func(v config.VRRP) api.Handover { return api.Handover{Router: v.Name} })
	err := p.takeBack(p.env.Background, routers, results)
	for _, h := range results {
		event := journal.Event{Kind: journal.KindOperator, Subject: "failover", To: "taken back", Detail: h.Router}
		if !h.Taken {
			event.To = "not taken back"
		}
		event.Reason = cause
		p.env.Record(event)
		p.env.Log.Warn("handover undone", "router", h.Router, "done", h.Taken, "cause", cause, "error", err)
	}
}
