package healthcheck

// All combines the verdicts of several checks of one server, all of which must pass. Reason and Detail come from the
// deciding check.
func All(verdicts []Verdict) Verdict {
	return combine(verdicts, [3]Status{Down, Unknown, Up})
}

// Any combines the verdicts of several checks of one server, at least one of which must pass.
func Any(verdicts []Verdict) Verdict {
	return combine(verdicts, [3]Status{Up, Unknown, Down})
}

// combine returns one verdict for all. The parameter order ranks the statuses: the first status that any verdict has
// wins. Without verdicts, combine returns the zero Verdict.
func combine(verdicts []Verdict, order [3]Status) Verdict {
	if len(verdicts) == 1 {
		return verdicts[0]
	}
	for _, status := range order {
		decisive := decisiveVerdict(verdicts, status)
		if decisive == nil {
			continue
		}
		out := *decisive
		out.Status = status
		out.ID = ""
		for _, v := range verdicts {
			out.include(v)
		}
		return out
	}
	return Verdict{}
}

// decisiveVerdict returns the first verdict with this status, or nil. It prefers a verdict with a warning.
func decisiveVerdict(verdicts []Verdict, status Status) *Verdict {
	var first *Verdict
	for i := range verdicts {
		v := &verdicts[i]
		if v.Status.normalized() != status {
			continue
		}
		if v.Warning {
			return v
		}
		if first == nil {
			first = v
		}
	}
	return first
}

// include updates the fields that depend on all verdicts: the smallest share of the weight that the server requests,
// the oldest check, any warning, and whether all checks find the machine silent.
func (v *Verdict) include(other Verdict) {
	smaller := !v.Share.Asked || other.Share.Percent < v.Share.Percent
	if other.Share.Asked && smaller {
		v.Share = other.Share
	}
	if other.Checked.Before(v.Checked) {
		v.Checked = other.Checked
	}
	if !other.Silent {
		v.Silent = false
	}
	if other.Known {
		v.Known = true
	}
	if other.Warning && v.Status == Up {
		v.Warning = true
	}
}
