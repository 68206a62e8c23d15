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
	switch {
	case ok && h.Status == Down && h.Rising+1 < rise:
		return Hysteresis{Status: Down, Rising: h.Rising + 1}
	case ok:
		return Hysteresis{Status: Up}
	case h.Status != Down && h.Falling+1 < fall:
		return Hysteresis{Status: h.Status.normalized(), Falling: h.Falling + 1}
	}
	return Hysteresis{Status: Down}
}
