package doctor

import (
	"slices"

	"github.com/haldir-lb/haldir/internal/linux/firewall"
	"github.com/haldir-lb/haldir/internal/util/slicesx"
)

// mustEnableConntrack reports whether haldir has to set net.ipv4.vs.conntrack = 1. That's the case if a NAT service
// needs it to get through the firewall, and no DR or TUN service is known or suspected to break with it. Tests on an
// interface without a network of its own are less reliable, so a suspicion from there doesn't outweigh a need that was
// shown on an interface with one.
func (e *examination) mustEnableConntrack() bool {
	all := e.outcomes()
	needs := slicesx.Filter(all.real, outcome.natNeedsConntrack)
	if len(needs) == 0 || e.Segment.Untraced != "" {
		return false
	}
	isReliable := func(o outcome) bool { return o.entrance.ownNetwork }
	reliableNeed := slices.ContainsFunc(needs, isReliable)
	// If rules for the clients' interface may accept the real replies, the need isn't worth any risk to another service.
	doubtfulNeed := !slices.ContainsFunc(needs, func(o outcome) bool { return !o.mayPassOnFront() })
	for r, first := range all.opening {
		untested := first.dropped() && first.unclear() && !all.exempt[r.to] // its later packets show nothing
		outweighed := reliableNeed && !isReliable(first)
		atRisk := (untested && !outweighed) || (doubtfulNeed && first.entrance.standsInForNow())
		if atRisk && !first.nat && !first.ofTrackedServer() && r.protocol == "tcp" {
			return false
		}
	}
	vetoes := func(o outcome) bool { return !reliableNeed || !o.dependsOnFront() }
	return !slices.ContainsFunc(all.endangered(), vetoes)
}

// conntrackBasis returns what the result of mustEnableConntrack rests on. A negative result only has a basis where
// there may have been a guess to overrule, because a firewall also shows no need while it restarts.
func (e *examination) conntrackBasis() firewall.Basis {
	real := e.outcomes().real
	if e.mustEnableConntrack() {
		if slices.ContainsFunc(real, func(o outcome) bool { return o.natNeedsConntrack() && !o.usesStandIn() }) {
			return firewall.RealInterface
		}
		return firewall.StandIn
	}
	replies := slicesx.Filter(real, func(o outcome) bool {
		return o.stage == stageReplying && !o.entrance.ownNetwork && (o.packetTrace.Arrived() || o.dropped())
	})
	switch {
	case len(replies) == 0 || e.Segment.Untraced != "":
		return firewall.NoBasis
	case slices.ContainsFunc(replies, outcome.usesStandIn):
		return firewall.StandIn
	}
	return firewall.RealInterface
}

// assumeConntrack removes the NAT drops from the test results if haldir is going to fix them by setting
// net.ipv4.vs.conntrack = 1. Use it when judging a config that isn't running yet.
func (e *examination) assumeConntrack() {
	if e.mustEnableConntrack() {
		all := e.outcomes()
		all.real = slices.DeleteFunc(all.real, outcome.natNeedsConntrack)
	}
}

// endangered returns the tests of DR and TUN packets that don't occur yet, but that the firewall would drop with
// net.ipv4.vs.conntrack = 1.
func (all *outcomes) endangered() []outcome {
	return slicesx.Filter(all.hypotheticals, func(o outcome) bool { return !o.nat && o.dropped() })
}
