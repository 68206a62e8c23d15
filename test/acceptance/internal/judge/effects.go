package judge

import "slices"

// missedEffects finds the steps that didn't have their expected Effect, judging by which node held the VIP and which
// servers answered the clients.
func (r Record) missedEffects() (found []Breach) {
	for i, s := range r.Steps {
		if s.Omission != "" {
			found = append(found, breach(Effective, Period{From: s.Began, Until: s.Ended}, "%s: %s", s.Name, s.Omission))
		}
		span := r.span(i)
		settled := Period{From: r.Machine.due(s.Ended, s.Effect.Within), Until: span.Until}
		if settled.length() <= 0 {
			found = append(found, breach(Effective, span, "%q was not watched until its effect was due", s.Name))
			continue
		}
		found = slices.Concat(found,
			r.wrongHolders(s, settled), r.wrongMoves(s, span), r.wrongServers(s, settled), r.missingNewcomer(s, settled))
	}
	return found
}

// Holders returns the nodes that hold the VIP at a moment.
func (r Record) Holders(at Moment) (nodes []string) {
	for _, c := range r.Addresses {
		if c.At > at {
			break
		}
		nodes = slices.DeleteFunc(nodes, func(node string) bool { return node == c.Node })
		if c.Has {
			nodes = append(nodes, c.Node)
		}
	}
	return nodes
}

// moves returns the moments within p at which a node acquired the VIP.
func (r Record) moves(p Period) (moments []Moment) {
	for _, c := range r.Addresses {
		if c.Has && p.has(c.At) {
			moments = append(moments, c.At)
		}
	}
	return moments
}

func (r Record) wrongHolders(s Step, settled Period) (found []Breach) {
	if s.Effect.Holder == "" {
		return nil
	}
	moments := []Moment{settled.From}
	for _, c := range r.Addresses {
		if settled.has(c.At) {
			moments = append(moments, c.At)
		}
	}
	for _, at := range slices.Compact(moments) {
		if holders := r.Holders(at); !slices.Equal(holders, []string{s.Effect.Holder}) {
			const text = "after %q, the address is on %v, want %s"
			found = append(found, breach(Effective, instant(at), text, s.Name, holders, s.Effect.Holder))
		}
	}
	return found
}

func (r Record) wrongMoves(s Step, span Period) []Breach {
	want := s.Effect.Detour
	if s.Effect.Holder != "" && !slices.Contains(r.Holders(span.From), s.Effect.Holder) {
		want = Range{Least: want.Least + 1, Most: want.Most + 1}
	}
	const text = "after %q, the address moves %d times, want at %s %d"
	switch moves := r.moves(span); {
	case len(moves) < want.Least:
		return []Breach{breach(Effective, Period{From: s.Began, Until: s.Ended}, text, s.Name, len(moves), "least", want.Least)}
	case len(moves) > want.Most:
		during := Period{From: moves[0], Until: moves[len(moves)-1]}
		return []Breach{breach(Effective, during, text, s.Name, len(moves), "most", want.Most)}
	}
	return nil
}

// wrongServers finds the first new connection that a server has answered although it should get none.
func (r Record) wrongServers(s Step, settled Period) []Breach {
	for _, e := range r.Exchanges {
		isNew := e.Opens && settled.has(e.Began) && settled.has(e.Ended)
		if isNew && !e.failed() && !slices.Contains(s.Effect.Servers, e.Server) {
			const text = "after %q, %s answers a new connection, want %v"
			return []Breach{breach(Effective, Period{From: e.Began, Until: e.Ended}, text, s.Name, e.Server, s.Effect.Servers)}
		}
	}
	return nil
}

func (r Record) missingNewcomer(s Step, settled Period) []Breach {
	inTime := Period{From: s.Began, Until: settled.From}
	answers := func(e Exchange) bool { return e.Opens && e.Server == s.Effect.Newcomer && inTime.has(e.Began) }
	if s.Effect.Newcomer == "" || slices.ContainsFunc(r.Exchanges, answers) {
		return nil
	}
	return []Breach{breach(Effective, inTime, "after %q, %s gets no new connection", s.Name, s.Effect.Newcomer)}
}
