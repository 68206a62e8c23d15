package healthcheck

// Share is a percentage of a server's configured weight. The server requests it through its agent or a script. The zero
// value means the configured weight.
type Share struct {
	// Asked is true if the server has requested a share.
	Asked bool `json:"asked"`
	// Percent of the configured weight, from 0 to MaxPercent. With 0 the server gets no new connections.
	Percent int `json:"percent"`
}

// MaxPercent is the largest share.
const MaxPercent = 1000

// Percent returns the share of n percent, limited to the range from 0 to MaxPercent.
func Percent(n int) Share { return Share{Asked: true, Percent: clampPercent(n)} }

func clampPercent(n int) int { return min(max(n, 0), MaxPercent) }

// Of returns the share of a weight, at most 65535. It rounds up, so that the result is 0 only for a share or
// a weight of 0.
func (s Share) Of(weight uint32) uint32 {
	if !s.Asked {
		return weight
	}
	const maxWeight = 65535
	percent := clampPercent(s.Percent)
	hundredths := uint64(weight) * uint64(percent)
	roundedUp := (hundredths + 99) / 100
	return uint32(min(roundedUp, maxWeight))
}
