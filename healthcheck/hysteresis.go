package healthcheck

// Hysteresis turns the successes and failures of single checks into a status. The zero value, and any
// status that it does not know, counts as Unknown.
type Hysteresis struct {
	Status Status
	// Rising counts consecutive successes while the status is Down, and Falling counts consecutive failures while the
	// status is Up or Unknown. At least one of them is zero.
	Rising, Falling int
}

// Next returns the state after one more check.
//
// An unknown target is up after its first success. The parameter fall is the number of consecutive failures that take a
// target down, and rise is the number of consecutive successes that bring it up again. Values of less than 1 count as
// 1.
func (h Hysteresis) Next(ok bool, rise, fall int) Hysteresis {
	if ok {
		successes := h.Rising + 1
		if h.Status == Down && successes < rise {
			return Hysteresis{Status: Down, Rising: successes}
		}
		return Hysteresis{Status: Up}
	}

	failures := h.Falling + 1
	if h.Status != Down && failures < fall {
		return Hysteresis{Status: h.Status.normalized(), Falling: failures}
	}
	return Hysteresis{Status: Down}
}
