package load

import (
	"fmt"
	"slices"

	"github.com/haldir-lb/haldir/internal/config"
	"github.com/haldir-lb/haldir/internal/util/phrase"
)

// poolWithDefaults returns a service's pool with the defaults that depend on what it serves. It doesn't change the
// block, so the rules only judge what the config says.
func (l *loader) poolWithDefaults(b *serviceBlock) config.Pool {
	s := &b.Service
	pool := s.Pool
	if !s.ServesWeb() {
		// A standby database that kept its clients after the primary's return would be a second writer.
		pool.Derived.CutsSorry = pool.Sorry != nil && !b.has("drain")
		return pool
	}

	// A web server that fails its check is more likely to be slow or shutting down than dead.
	newClientsMoveOn := config.AvoidsDrained(s.Scheduler) && !l.config.KeepsClientsAtWeightZero(s)
	if !b.has("on_failure") && pool.Drain > 0 && newClientsMoveOn {
		pool.OnFailure = config.DrainOnFailure
		pool.Derived.Drains = true
	}

	// With anycast, another node can take the clients, but a panic would keep this one from withdrawing the VIP.
	hasFallback := pool.Sorry != nil || b.anycast
	mayBeSwitchedOff := func(r config.Real) bool { return !s.ChecksOnlyClientPorts(r) }
	if !b.has("panic") && !hasFallback && !slices.ContainsFunc(s.Real, mayBeSwitchedOff) {
		pool.Panic = 1
		pool.Derived.Panics = true
	}
	return pool
}

// The following functions return settings as Changes shows them. They mark a derived default, so that setting or
// removing the value always counts as a change: it alters either the digest or what the pool does.

func shownOnFailure(s *config.Service) any {
	return markDefault(string(s.Pool.OnFailure), s.Pool.Derived.Drains)
}

func shownPanic(s *config.Service) any {
	return markDefault(fmt.Sprintf("%d%%", s.Pool.Panic), s.Pool.Derived.Panics)
}

func shownDrain(s *config.Service) any {
	text := phrase.Duration(s.Pool.Drain, phrase.Exact)
	if s.Pool.Derived.CutsSorry {
		return text + " (not for the sorry server)"
	}
	return text
}

func markDefault(value string, derived bool) string {
	if derived {
		return value + " (default)"
	}
	return value
}
